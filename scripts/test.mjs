// `npm test`: the quick tests of every module, in about four minutes on two cores. All seeds are
// fixed. The other tests that guard the main branch are in `npm run test:rest`; `.ci/run` calls
// both.
import { browserTests, npm, runStages, sim, vitest } from './stages.mjs'

process.exitCode = await runStages(
  'npm test',
  [vitest('unit tests, scenarios and conformance', '--project', 'quick*')],
  // docs/simulation.md explains runs and walks.
  [
    { name: 'types, lint and unused code', command: npm('check') },
    browserTests('browser', '--grep', '@smoke'),
    sim('simulation', '--seeds', '1-6'),
    sim('simulation with tasks', '--profile', 'tasks', '--seeds', '1-2'),
    sim('walks', '--walk', '--seeds', '1-200'),
  ],
)
