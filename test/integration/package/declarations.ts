// Checks the declarations of the installed package against its code, and with the compiler.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from './run.ts'

const ENTRIES = ['index', 'node', 'react', 'stores', 'testing', 'inspector', 'inline-worker', 'cloudflare']

const PROGRAM = `import { createElement } from 'react'
import { type BackoffOptions, Cache, Cell, type InvitationOptions, Keeper, KeeperError, TaskQueue, type TasksOf } from 'tabkeeper'
import { KeeperProvider, useKeeper } from 'tabkeeper/react'
import { Keeper as WorkerKeeper, workerHost } from 'tabkeeper/service-worker'
import { type ValueStore, valueStore } from 'tabkeeper/stores'

export const open = (): Promise<Keeper> => Keeper.open({ ensemble: 'typed' })
export const inWorker = (): Promise<Keeper> => WorkerKeeper.open({ ensemble: 'typed', host: workerHost() })
export const isOurs = (error: unknown): boolean => error instanceof KeeperError && error.code === 'NoNode'
export const App = ({ keeper }: { keeper: Keeper }) => createElement(KeeperProvider, { keeper, children: null })
export const useOurs = (): Keeper | null => useKeeper()
export const title = (): ValueStore<string> => valueStore(open(), '/title', '')
export const options: [InvitationOptions, BackoffOptions] = [{ role: 'client' }, { delay: 100 }]

const handlers = { count: async (text: string) => text.length }
export const count = (keeper: Keeper) => keeper.queue<TasksOf<typeof handlers>>('q').add('count', 'text')
export const blobOf = async (keeper: Keeper): Promise<Blob> => new Blob([(await keeper.getData('/a')).data ?? ''])

// Released programs import classes as types without saying so.
type Jobs = { double: { in: number; out: number } }
export const queueOf = (keeper: Keeper): TaskQueue<Jobs> => keeper.queue<Jobs>('q')
export const cellOf = (keeper: Keeper): InstanceType<typeof Cell<number>> => keeper.cell<number>('c')
export const cacheOf = (keeper: Keeper): Cache => keeper.cache('/a')

// @ts-expect-error The class does not exist at run time.
export const isQueue = (value: unknown): boolean => value instanceof TaskQueue
// @ts-expect-error The same for a class whose name the DOM also has.
export const isCache = (value: unknown): boolean => value instanceof Cache
`

/** Throws what is wrong. `folder` has the package installed, and `tsc` is the compiler. */
export async function checkDeclarations(folder: string, tsc: string): Promise<void> {
  const specifiers = ENTRIES.map((entry) => (entry === 'index' ? 'tabkeeper' : `tabkeeper/${entry}`))
  const script = `const all = await Promise.all(${JSON.stringify(specifiers)}.map((name) => import(name)))
console.log(JSON.stringify(all.map(Object.keys)))`
  const loaded: string[][] = JSON.parse(await run(process.execPath, ['--input-type=module', '-e', script], folder))
  for (const [at, entry] of ENTRIES.entries()) {
    const text = readFileSync(join(folder, `node_modules/tabkeeper/lib/${entry}.d.ts`), 'utf8')
    const values = text.matchAll(
      /^export (?:declare (?:abstract )?(?:class|function|const)|\{ \w+ as) (\w+)|^export (default) /gm,
    )
    const declared = [...new Set([...values].map(([, name, other]) => name ?? other))].sort().join(', ')
    const exported = loaded[at]?.sort().join(', ')
    if (declared !== exported) throw new Error(`${entry}.d.ts declares ${declared}, but the code exports ${exported}.`)
  }
  writeFileSync(join(folder, 'main.ts'), PROGRAM)
  await run(tsc, ['--noEmit', '--strict', '--target', 'es2022', '--module', 'nodenext', 'main.ts'], folder)
}
