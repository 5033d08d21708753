// fast-check with a fixed seed, so that a test fails only because of the change under test.
// `FRESH_SEEDS=1`, which `npm run test:full` sets, makes every run explore other cases.
import fc from 'fast-check'

if (process.env['FRESH_SEEDS'] === undefined) fc.configureGlobal({ seed: 1 })

export { fc }
