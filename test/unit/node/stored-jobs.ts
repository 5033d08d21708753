// The program that leaves unfinished work and links in the folder of a recorded Node member.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Keeper } from '../../../src/index.ts'

export const SECRET: Uint8Array = new Uint8Array(32).fill(7)
export const MAPPED_ID = 'notes/Größe 7'

export interface StoredLinks {
  readonly member: string
  readonly guest: string
  readonly listed: Awaited<ReturnType<Keeper['guestLinks']>>
}

const never = (): Promise<never> => new Promise(() => undefined)

/** The keeper's group needs a signaling server that stores logs. Two tasks are left running. */
export async function storeJobs(keeper: Keeper): Promise<StoredLinks> {
  const member = await keeper.invitation()
  // The invitation moves the vote to the server, which then has every committed write.
  for (;;) {
    const { voters, replica, joint } = await keeper.inspect()
    if (!joint && !voters.includes(replica)) break
    await sleep(100)
  }

  const album = keeper.queue('album')
  const photos = Array.from({ length: 20 }, (_, n) => new File([`photo ${n}`], `${n}.jpg`))
  const files = await album.map('label', photos, { id: 'files', shared: new Blob(['!']), batches: false })
  await files.added
  let runs = 0
  const label = (photo: unknown, { shared }: { shared: unknown }) =>
    ++runs > 5 ? never() : new Blob([photo as Blob, shared as Blob])
  await album.worker({ label }, { slots: 1 })
  while ((await files.progress()).done < 5) await sleep(100)

  const exports = keeper.queue('exports')
  await exports.add('export', 4, { id: 'halfway' })
  await new Promise<void>((saved) => {
    void exports.worker({ export: (_: unknown, context) => context.saveCheckpoint(2).then(saved).then(never) })
  })

  const paused = keeper.queue('paused')
  await (await paused.map('double', [1, 2, 3], { id: 'numbers' })).added
  await paused.pause()

  const later = keeper.queue('later')
  await later.schedule('often', { every: 1000 }, { name: 'tick', input: null })
  await later.add('double', 21, { id: MAPPED_ID })
  const held = await later.map('double', [4, 5], { id: 'held' })
  await held.added
  await held.pause()

  const terms = { role: 'guest', queue: 'guests', tasks: ['double'], name: 'library', expires: 3_600_000 } as const
  const guest = await keeper.invitation(terms)
  await keeper.create('/note', 'stored')
  return { member, guest, listed: await keeper.guestLinks() }
}
