// The application of the workload `space`. It also runs on release 0.5.
import type { Keeper } from '../../../../src/index.ts'

let keeper: Keeper
const notices: string[] = []

const text = (): string => btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(22_000))))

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

export async function work(): Promise<void> {
  await keeper.queue('work').worker({ text }, { slots: 8 })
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

/** Adds tasks with files until one is refused, and returns the error's code. */
export async function addFiles(): Promise<string> {
  try {
    for (;;) await keeper.queue('files').add('keep', new Blob([new Uint8Array(1e6)]))
  } catch (error) {
    return (error as { code: string }).code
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

export const write = (): Promise<boolean> =>
  keeper.create('/note', text().repeat(20)).then(
    () => true,
    () => false,
  )
