// Node has some globals of a browser, and prints a warning when a program reads `localStorage`.
// @module-tag full
import { expect, test } from 'vitest'
import { run } from '../../integration/package/run.ts'
import { folder, group } from './node-devices.ts'

const source = (path: string): string => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url))

/** Runs a program in a new process. Resolves with its output, which includes Node's warnings. */
function outputOf(program: string): Promise<string> {
  const script = `process.on('warning', (warning) => console.log(warning.stack))
    const { Keeper } = await import(${source('index.ts')})
    ${program}`
  return run(process.execPath, ['--input-type=module', '-e', script], '.')
}

test('a server that renders a page is refused as no browser, without a warning', async () => {
  const program = `for (const call of [
      () => Keeper.open({ ensemble: 'e' }),
      () => Keeper.open({ ensemble: 'e', role: 'client' }),
      () => Keeper.openGroup({ name: 'e', onInvitation: () => false }),
      () => Keeper.forget({ ensemble: 'e' }),
      () => Keeper.recover({ ensemble: 'e', force: true }),
      () => Keeper.recover({ name: 'e', force: true }),
    ]) await call().catch(({ code, message }) => console.log(code, /outside a browser/.exec(message)?.[0] ?? message))`
  expect(await outputOf(program)).toBe('Unsupported outside a browser\n'.repeat(6))
})

test('a member and a test ensemble cause no warning, also if many calls share a signal', async () => {
  const { signaling } = await group()
  const program = `const { nodeHost } = await import(${source('node/index.ts')})
    const { TestEnsemble } = await import(${source('testing/index.ts')})
    const host = await nodeHost({ data: ${JSON.stringify(folder())}, webRtc: false })
    const network = { signaling: ${JSON.stringify(signaling)}, secret: new Uint8Array(32).fill(7) }
    const ensemble = new TestEnsemble()
    for (const keeper of [await Keeper.open({ ensemble: 'e', host, ...network }), await ensemble.open()]) {
      const queue = keeper.queue('q')
      await queue.worker({ one: () => 1 }, { slots: 'cores' })
      const { signal } = new AbortController()
      const add = async () => (await queue.add('one', null, { signal })).result({ signal })
      console.log((await Promise.all(Array.from({ length: 20 }, add))).join(''))
      await keeper.close()
    }
    await ensemble.close()`
  expect(await outputOf(program)).toBe(`${'1'.repeat(20)}\n`.repeat(2))
})
