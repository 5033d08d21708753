// Safari, Firefox to 140 and Chrome to 133 lack `Symbol.dispose` and `Symbol.asyncDispose`. An
// application runs in a realm that hides them, made by a bundler from the installed package, and
// uses what waits.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { createContext, runInContext } from 'node:vm'
import { rolldown } from 'rolldown'

const SYMBOLS = 'typeof Symbol.dispose + " " + typeof Symbol.asyncDispose'
/** The symbols cannot be deleted, so this replaces `Symbol` by a copy that lacks them. */
const HIDE_SYMBOLS = `{
  const native = Symbol
  const { dispose, asyncDispose, ...others } = Object.getOwnPropertyDescriptors(native)
  globalThis.Symbol = Object.defineProperties((description) => native(description), others)
}`
const HOST = '127.0.0.1'

/** Resolves with what it prints of itself. */
const APPLICATION = `
import { Keeper } from 'tabkeeper'

export async function run(server) {
  const open = () => Keeper.open({ ensemble: 'app', server })
  const [one, two] = await Promise.all([open(), open()])
  let inside = 0
  const each = (keeper) => keeper.locks.request('lock', async () => ++inside)
  const locks = await Promise.all([each(one), each(two)])
  const led = await one.election('election').lead(() => 'led')
  await one.counter('counter').add(2)
  const count = await two.counter('counter').add(3)
  const worker = await two.queue('queue').worker({ double: (n) => n * 2 })
  const task = await (await one.queue('queue').add('double', 21)).result({ timeout: 20_000 })
  await worker[Symbol.asyncDispose]()
  await Promise.all([one[Symbol.asyncDispose](), two[Symbol.asyncDispose]()])
  return JSON.stringify([locks.sort(), led, count, task])
}
`
const RESULT = '[[1,2],"led",5,42]'

/** `tabkeeper/react` alone opens keepers, too. */
const REACT = `export { KeeperProvider as run } from 'tabkeeper/react'`

const GLOBALS = {
  AbortController,
  AbortSignal,
  ArrayBuffer,
  Blob,
  CustomEvent,
  DOMException,
  Event,
  EventTarget,
  MessageChannel,
  TextDecoder,
  TextEncoder,
  URL,
  Uint8Array,
  WebSocket,
  clearTimeout,
  console,
  crypto,
  navigator: {},
  performance,
  process: { env: {} },
  queueMicrotask,
  setTimeout,
  structuredClone,
}

/** Bundles a program of the folder, and returns what it exports as `run` in a new realm. */
async function inNewRealm(folder: string, name: string, program: string): Promise<(server: string) => Promise<string>> {
  const input = join(folder, name)
  writeFileSync(input, program)
  const bundle = await rolldown({ input, cwd: folder, platform: 'browser', logLevel: 'silent' })
  const { output } = await bundle.generate({ format: 'iife', name: 'application', codeSplitting: false })
  await bundle.close()
  const realm = createContext({ ...GLOBALS })
  runInContext(HIDE_SYMBOLS, realm)
  const before = runInContext(SYMBOLS, realm)
  if (before !== 'undefined undefined') throw new Error(`The realm still has the symbols: ${before}.`)
  const { run } = runInContext(`${output[0].code}; application`, realm)
  const after = runInContext(SYMBOLS, realm)
  if (after !== 'symbol symbol') throw new Error(`${name} did not define the symbols: ${after}.`)
  return run
}

/** Throws unless the package that is installed in the folder works without the symbols. */
export async function checkWithoutDispose(folder: string): Promise<void> {
  await inNewRealm(folder, 'only-react.js', REACT)
  const run = await inNewRealm(folder, 'waits.js', APPLICATION)
  const node = pathToFileURL(join(folder, 'node_modules/tabkeeper/lib/node.js')).href
  const { Gateway, WebSocketProxy }: typeof import('../../../src/node/index.ts') = await import(node)
  const listen = { host: HOST, port: 0 }
  const gateway = await Gateway.start({ listen, data: join(folder, 'data') })
  const proxy = await WebSocketProxy.start({ listen, zookeeper: [gateway.address], origins: ['*'] })
  try {
    const result = await run(`ws://${HOST}:${proxy.address.port}/`)
    if (result !== RESULT) throw new Error(`Without Symbol.dispose the application got ${result}, not ${RESULT}.`)
  } finally {
    await proxy.close()
    await gateway.close()
  }
}
