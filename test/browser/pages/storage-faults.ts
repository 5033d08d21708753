// The page's part of the tests of storage faults, for every engine.
import type { TaskContext } from '../../../src/index.ts'
import type { FaultOrder, Faults } from './faulty-replica.ts'

export const faultyWorker = (faults: Faults = {}): Worker =>
  new Worker(new URL('/test/browser/pages/faulty-replica.ts', location.href), {
    type: 'module',
    name: JSON.stringify(faults),
  })

/** Sends an order to all faulty workers of this browser. */
export function strike(order: FaultOrder): void {
  const channel = new BroadcastChannel('faults')
  channel.postMessage(order)
  channel.close()
}

const stamp = async (photo: unknown, { shared }: TaskContext): Promise<Blob> =>
  new Blob([await (photo as Blob).text(), await (shared as Blob).text()])

/**
 * Opens a new ensemble, and runs a job without retries, while one transaction is aborted. Rejects
 * unless the results are right. Resolves with false if there were fewer than `abortAt` transactions.
 */
export async function jobWithAbort(abortAt: number, isPrivate: boolean): Promise<boolean> {
  const channel = new BroadcastChannel('faults')
  let wasAborted = false
  channel.onmessage = () => {
    wasAborted = true
  }
  let workers = 0
  const worker = (): Worker => faultyWorker(++workers === 1 ? { abortAt, isPrivate } : { isPrivate })
  const keeper = await window.tabkeeper.Keeper.open({ ensemble: `abort-${abortAt}`, worker })
  try {
    const queue = keeper.queue('photos')
    await queue.worker({ stamp })
    const terms = { shared: new Blob(['!']), retry: { max: 0 } }
    const job = await queue.map('stamp', [new Blob(['a']), new Blob(['b'])], terms)
    const results = await Promise.all(((await job.result({ timeout: 60_000 })) as Blob[]).map((one) => one.text()))
    if (results.join() !== 'a!,b!') throw new Error(`The results are ${results}.`)
    return wasAborted
  } finally {
    await keeper.close()
    channel.close()
  }
}

/**
 * Checks what was confirmed before the last reload. Then it starts large writes and an endless job,
 * and resolves while they run. `sessionStorage` has the confirmations up to the page's last moment.
 */
export async function checkAndKeepBusy(round: number): Promise<void> {
  const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'reloads' })
  await keeper.create('/document', '', { ifMissing: true })
  const { stat } = await keeper.getData('/document')
  if (stat.version < Number(sessionStorage.getItem('version'))) throw new Error('A confirmed write is lost.')
  const queue = keeper.queue('photos')
  const content = (of: number, index: number): string => `${of} ${index} `.repeat(20_000)
  const checkFirstResult = async (of: number): Promise<void> => {
    for await (const { index, value } of (await queue.job(`job-${of}`)) ?? [])
      if ((await (value as Blob).text()) === content(of, index)) return
      else break
    throw new Error('A confirmed result is lost.')
  }
  // No worker runs yet, so this result was stored before the reload.
  if (round > 0) await checkFirstResult(round - 1)
  await (await queue.job(`job-${round - 1}`))?.delete()
  await queue.worker({ copy: (photo) => photo }, { slots: 2 })
  function* photos(): Generator<Blob> {
    for (let index = 0; ; index++) yield new Blob([content(round, index)])
  }
  await queue.map('copy', photos(), { id: `job-${round}`, readAhead: 3 })
  await checkFirstResult(round)
  const save = async (): Promise<void> => {
    const { version } = await keeper.setData('/document', new Uint8Array(300_000))
    sessionStorage.setItem('version', `${version}`)
    void save()
  }
  await Promise.race([save(), save()])
  await new Promise((resolve) => setTimeout(resolve, 100 * Math.random()))
}
