// The application of the workload `space`.
import type { Keeper, KeeperError } from '../../../../src/index.ts'

let keeper: Keeper
const notices: string[] = []

const text = (bytes = 22_000): string => btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(bytes))))

export async function open(server?: string): Promise<void> {
  const shared = server === undefined ? {} : { signaling: [server], secret: 'a secret for a full disk' }
  keeper = await window.tabkeeper.Keeper.open({
    ...shared,
    ensemble: 'space',
    onNotice: ({ code, message }) => notices.push(`${code}: ${message}`),
  })
}

export const told = (): readonly string[] => notices

export async function describe(): Promise<string> {
  const { voters, tree, storage } = await keeper.inspect()
  return JSON.stringify([voters, tree, storage, await indexedDB.databases(), await navigator.storage.estimate()])
}

/** A journal that has never been used has one byte. */
export async function hasUsedJournal(): Promise<boolean> {
  const { ensembleId, replica } = await keeper.inspect()
  const root = await navigator.storage.getDirectory()
  const journal = await root.getFileHandle(`tabkeeper-${ensembleId}-${replica}`).catch(() => null)
  return journal !== null && (await journal.getFile()).size > 1
}

export async function work(): Promise<void> {
  await keeper.queue('work').worker({ text: () => text() }, { slots: 8 })
}

/**
 * Runs a job with results of 30 kB until it ends or stalls, and returns how many items are done.
 */
export async function run(items: number): Promise<number> {
  const job = await keeper.queue('work').map('text', Array(items).fill(0), { id: 'job', batches: false })
  let seen = 0
  await new Promise<void>((resolve) => {
    let timer: ReturnType<typeof setTimeout> | undefined
    const follow = async (): Promise<void> => {
      for await (const progress of job.events()) {
        if (progress.done === seen) continue
        seen = progress.done
        clearTimeout(timer)
        timer = setTimeout(resolve, 5000)
      }
    }
    follow().then(resolve, () => resolve())
  })
  return seen
}

/** Adds tasks with files until one is refused, and returns the error's code and message. */
export async function addFiles(): Promise<string> {
  try {
    for (;;) await keeper.queue('files').add('keep', new Blob([new Uint8Array(1e6)]))
  } catch (error) {
    const { code, message } = error as KeeperError
    return `${code}: ${message}`
  }
}

/** Deletes the job and the files, and returns how many items were done. */
export async function remove(): Promise<number> {
  const job = await keeper.queue('work').job('job')
  const done = (await job?.progress())?.done ?? 0
  await job?.delete()
  await keeper.queue('files').delete()
  return done
}

/** Adds changes of 2 kB until they are refused, or there are `most`. Returns their number. */
export async function addChanges(most: number): Promise<number> {
  const outbox = keeper.queue('outbox')
  await outbox.configure({ keep: 0 })
  let added = 0
  try {
    for (; added < most; added += 40) {
      await outbox.addAll(Array.from({ length: 40 }, () => ({ name: 'send', input: text(1500) })))
    }
  } catch (error) {
    if ((error as { code: string }).code !== 'QuotaExceeded') throw error
  }
  return added
}

/** Takes so many bytes of the quota, as an application's own cache does. */
export async function cache(bytes: number): Promise<void> {
  await (await caches.open('maps')).put('/tiles', new Response(new Uint8Array(bytes)))
}

const sent = new Set<string>()

export async function send(): Promise<void> {
  await keeper.queue('outbox').worker({ send: (_, { id }) => void sent.add(id) }, { slots: 50 })
}

export const sentSoFar = (): number => sent.size

export const drained = (): Promise<void> => keeper.queue('outbox').drained({ signal: AbortSignal.timeout(60_000) })

export async function takeLocks(count: number): Promise<void> {
  for (let n = 0; n < count; n++) await keeper.locks.request('lock', () => undefined)
}

export const write = (): Promise<boolean> =>
  keeper.create('/note', text().repeat(20)).then(
    () => true,
    () => false,
  )
