// What the run asks its pages to do. Each page imports this module from the test server.
import type { KeeperError } from '../../../../src/index.ts'
import { faultyWorker, strike } from '../../../browser/pages/storage-faults.ts'
import { type Answer, file, pause, short } from './handlers.ts'

export interface JobName {
  readonly kind: 'file' | 'short'
  readonly id: string
  /** True if the page's Blobs died while it added the job. Inputs that were not stored yet then fail. */
  readonly mayLackInputs?: boolean
  /** See `Shared.fileMs`. */
  readonly fileMs?: number
}

const ITEMS = { file: 60, short: 1000 }

const queue = () => window.keeper.queue('work')
let tabName = ''
const say = (line: string): void => console.log(`${tabName} ${line}`)
const onNotice = ({ code, message }: { code: string; message: string }): void => say(`${code}: ${message}`)
const sayEnd = (error: KeeperError): void => say(`${error.code === 'UpdateNeeded' ? error.code : 'Ended'}: ${error}`)
addEventListener('error', ({ message }) => say(`Uncaught: ${message}`))
addEventListener('unhandledrejection', ({ reason }) => say(`Uncaught: ${reason}`))

/** Most files are small enough to share a pack, and each tenth one is not. */
const content = ({ kind, id }: JobName, index: number): string =>
  `${id} ${index} `.repeat(kind === 'short' ? 1 : index % 10 === 0 ? 40_000 : 500)

/** The inputs come slowly, so that faults also strike while a job is being added. */
async function* inputs(job: JobName): AsyncGenerator<Blob | string> {
  for (let index = 0; index < ITEMS[job.kind]; index++) {
    if (index % (ITEMS[job.kind] / 10) === 0) await pause(200)
    yield job.kind === 'file' ? new Blob([content(job, index)]) : content(job, index)
  }
}

const childrenOf = (path: string): Promise<readonly string[]> =>
  window.keeper.getChildren(path).then(
    ({ children }) => children,
    (error: KeeperError) => (error.code === 'NoNode' ? [] : Promise.reject(error)),
  )

async function pathsBelow(path: string): Promise<string[]> {
  const paths = (await childrenOf(path)).map((name) => `${path}/${name}`)
  return [...paths, ...(await Promise.all(paths.map(pathsBelow))).flat()]
}

/** Resolves when this page can write. The job also makes it load the code that `add` needs. */
export async function probe(): Promise<void> {
  await (await window.keeper.queue('probe').map('none', [])).added
}

export const abortTransactions = async (): Promise<void> => strike('abort')

/** With `isFaulty`, `abortTransactions` reaches the page's replica. */
export async function beMember({
  name,
  server,
  isFaulty,
}: {
  name: string
  server: string | undefined
  isFaulty: boolean
}): Promise<void> {
  tabName = name
  const options = server
    ? { secret: 'a secret of 16 bytes or more', signaling: [server] }
    : isFaulty && { worker: () => faultyWorker() }
  window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'jobs', ...options, onNotice })
  window.keeper.addEventListener('state', ({ detail }) => say(`${detail.state}: ${detail.reason}`))
  const services = await Promise.all([
    queue().worker(new URL('/test/integration/nemesis/jobs/worker.ts', location.href), { slots: 1, speculative: true }),
    queue().worker({ short }, { speculative: true }),
    ...(server ? [queue().serveGuests({ check: () => true })] : []),
  ])
  for (const { ended } of services) ended.catch(sayEnd)
}

export const inviteMember = (): Promise<string> => window.keeper.invitation()

export const invite = (): Promise<string> =>
  window.keeper.invitation({ role: 'worker', queue: 'work', tasks: ['file', 'short'] })

export async function beGuest({ name, link }: { name: string; link: string }): Promise<void> {
  tabName = name
  const { ended } = await window.tabkeeper.workFor(link, { file, short }, { slots: 2, onNotice })
  ended.catch((error: KeeperError) => say(`${error.code}: the guest has ended: ${error}`))
}

/** Resolves with true if the page was loaded after the deployment of `--deploy`. */
export const isNextVersion = async (): Promise<boolean> => Reflect.get(window, 'isNextVersion') === true

export async function write(name: string): Promise<void> {
  await window.keeper.create(`/written/${name}`, null, { parents: true })
}

export async function written(): Promise<readonly string[]> {
  await window.keeper.sync()
  return childrenOf('/written')
}

export async function add(job: JobName): Promise<void> {
  await window.keeper.create(`/receipts/${job.id}`, null, { parents: true, ifMissing: true })
  const model = job.kind === 'file' ? new Blob([new Uint8Array(1_000_000), '!']) : null
  await (
    await queue().map(job.kind, inputs(job), {
      id: job.id,
      maxCrashes: 100,
      shared: { job: job.id, model, fileMs: job.fileMs ?? 40 },
    })
  ).added
}

/** Waits for the job, and returns what is wrong with it. */
export async function check(name: JobName): Promise<{ wrong: string[]; byGuest: number }> {
  await window.keeper.sync()
  const job = await queue().job(name.id)
  if (job === null) return { wrong: ['it is lost'], byGuest: 0 }
  const answers = new Map<number, Answer>()
  let lacking = 0
  try {
    if (name.mayLackInputs) for await (const { index, value } of job) answers.set(index, value as Answer)
    else for (const [index, value] of (await job.result()).entries()) answers.set(index, value as Answer)
  } catch (error) {
    if (!name.mayLackInputs || !String(error).includes('UnreadableInput')) throw error
    lacking = (await job.failures()).filter(({ failure }) => failure.name === 'UnreadableInput').length
  }
  const wrong = answers.size + lacking === ITEMS[name.kind] ? [] : [`it has ${answers.size} results`]
  const receipts = new Set(await childrenOf(`/receipts/${name.id}`))
  for (const [index, { value, receipt }] of answers.entries()) {
    const text =
      typeof value === 'string'
        ? value
        : await value.text().catch((error) => Promise.reject({ name: 'Unreadable', message: `${error}` }))
    if (text !== `${content(name, index)}!`) wrong.push(`item ${index} has a wrong result`)
    if (receipt !== null && !receipts.delete(receipt)) wrong.push(`item ${index} lacks what its run has committed`)
  }
  for (const receipt of receipts) wrong.push(`the run ${receipt} has completed an item a second time`)
  return { wrong, byGuest: [...answers.values()].filter(({ receipt }) => receipt === null).length }
}

export async function remove({ id }: JobName): Promise<void> {
  await window.keeper.sync()
  await (await queue().job(id))?.delete()
}

/** Returns the tasks, leases and files that exist, and any other node that is named after a job. */
export async function leftovers(): Promise<string[]> {
  await window.keeper.sync()
  const paths = (await pathsBelow('/tk')).filter((path) => /^\/tk\/(files|q\/work\/t\/..)\/|(file|short)-\d/.test(path))
  const count = (await window.keeper.inspect()).files?.count
  return count === 0 ? paths : [...paths, `${count} stored files`]
}

/** Returns the reason why each open task waits. */
export async function reasons(): Promise<string[]> {
  const all: string[] = []
  for await (const { id, state, reason } of queue().tasks()) if (state !== 'done') all.push(`${id} ${state}: ${reason}`)
  return all
}
