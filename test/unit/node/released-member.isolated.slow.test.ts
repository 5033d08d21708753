// The recorded folders of Node members open with today's code.
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { Keeper, workFor } from '../../../src/index.ts'
import { nodeHost, SignalServer } from '../../../src/node/index.ts'
import { restoreFolder } from '../../fixtures/recorded-folders.ts'
import { recordedSince } from '../../fixtures/recordings.ts'
import { CONTINUED, continueAfter06 } from '../../fixtures/stored-by-0.6.ts'
import { CONTINUED_AFTER_07, continueAfter07 } from '../../fixtures/stored-by-0.7.ts'
import { CONTINUED_AFTER_08, continueAfter08 } from '../../fixtures/stored-by-0.8.ts'
import { CONTINUED_AFTER_010, continueAfter010 } from '../../fixtures/stored-by-0.10.ts'
import { HERE } from './networked-devices.ts'
import { closedLater, device, folder } from './node-devices.ts'
import { openedInPlace, setClockTo } from './recorded.ts'
import { MAPPED_ID, SECRET, type StoredLinks } from './stored-jobs.ts'

const double = (n: unknown): number => 2 * Number(n)
const onNotice = (): void => undefined

function openRecorded(release: string, scene: string): Promise<Keeper> {
  const data = folder()
  setClockTo(restoreFolder(release, scene, data))
  return device({}, { data })
}

test.each(recordedSince('0.6'))(
  'the folder of a Node member of %s opens with its spilled results, its ledger and its stopped group',
  async (release) => {
    expect(await continueAfter06(await openRecorded(release, 'member-spilled'))).toEqual(CONTINUED)
  },
)

// Later releases delete a job as a whole.
test('the folder of a Node member of 0.7 opens with its mapped ids, an incomplete job and a half-deleted one', async () => {
  expect(await continueAfter07(await openRecorded('0.7', 'member-half-deleted'))).toEqual(CONTINUED_AFTER_07)
})

test.each(recordedSince('0.8'))(
  'the folder of a Node member of %s opens with the meta of its jobs',
  async (release) => {
    expect(await continueAfter08(await openRecorded(release, 'member-meta'))).toEqual(CONTINUED_AFTER_08)
  },
)

test.each(recordedSince('0.10'))(
  'the folder of a Node member of %s opens with its Dates, digests of calls, reuse keys and recipes',
  async (release) => {
    expect(await continueAfter010(await openRecorded(release, 'member-calls'))).toEqual(CONTINUED_AFTER_010)
  },
)

describe.each(recordedSince('0.6'))('a Node member of %s has crashed, and its server has the vote', (release) => {
  /** Starts the recorded signaling server. It has another port than the links name. */
  async function restart() {
    const top = folder()
    const recording = restoreFolder<StoredLinks>(release, 'member-jobs', top)
    setClockTo(recording)
    await openedInPlace(top)
    const server = closedLater(await SignalServer.start({ listen: HERE, keep: join(top, 'server'), notice: onNotice }))
    const signaling = [`ws://127.0.0.1:${server.address.port}`]
    return { signaling, data: join(top, 'member'), links: recording.seen }
  }

  test('its folder opens with a job of files, a checkpoint, a schedule, pauses and a guest link', async () => {
    const { signaling, data, links } = await restart()
    const otherSecret = new Uint8Array(32).fill(8)
    await expect(device({ signaling, secret: otherSecret }, { data })).rejects.toMatchObject({ code: 'WrongSecret' })
    const keeper = await device({ signaling, secret: SECRET }, { data })

    const paused = keeper.queue('paused')
    await paused.worker({ double })
    const later = keeper.queue('later')
    await new Promise<void>((tick) => void later.worker({ double, tick: () => tick() }))
    // Ids with such characters exist since 0.7.
    expect(await later.handle('double', release === '0.6' ? 'plain' : MAPPED_ID).result()).toBe(42)

    const album = keeper.queue('album')
    let runs = 0
    await album.worker({
      label(photo: unknown, { shared }) {
        runs += 1
        return new Blob([photo as Blob, shared as Blob])
      },
    })
    const labels = (await (await album.job('files'))?.result()) as Blob[]
    expect(await Promise.all(labels.map((label) => label.text()))).toEqual(
      Array.from({ length: 20 }, (_, n) => `photo ${n}!`),
    )
    expect(runs).toBe(15)

    const exports = keeper.queue('exports')
    await exports.worker({ export: (_: unknown, { checkpoint }) => checkpoint })
    expect(await exports.handle('export', 'halfway').result()).toBe(2)

    const numbers = await paused.job('numbers')
    expect(await numbers?.progress()).toMatchObject({ done: 0, open: 3 })
    await paused.resume()
    expect(await numbers?.result()).toEqual([2, 4, 6])
    const held = await later.job('held')
    if (recordedSince('0.9').includes(release)) {
      expect(await held?.progress()).toMatchObject({ done: 0, open: 2 })
      await held?.resume()
    }
    expect(await held?.result()).toEqual([8, 10])

    expect(links.listed).toMatchObject([{ name: 'library', expiresAt: expect.anything() }])
    expect(await keeper.guestLinks()).toMatchObject([...links.listed])
    await keeper.queue('guests').serveGuests({ check: () => true })
    const host = await nodeHost({ webRtc: false })
    const guest = closedLater(await workFor(links.guest, { double }, { host, signaling, onNotice }))
    expect(await (await keeper.queue('guests').add('double', 21)).result()).toBe(42)
    await keeper.revoke(links.listed[0]?.id ?? '')
    expect(await guest.ended).toBe('revoked')
  })

  test('a new device joins by its invitation, and gets the data from the server log', async () => {
    const { signaling, links } = await restart()
    const host = await nodeHost({ data: folder(), webRtc: false })
    const keeper = closedLater(await Keeper.join(links.member, { host, signaling, onNotice }))
    expect(new TextDecoder().decode((await keeper.getData('/note')).data ?? undefined)).toBe('stored')
    const paused = keeper.queue('paused')
    await paused.worker({ double })
    await paused.resume()
    expect(await (await paused.job('numbers'))?.result()).toEqual([2, 4, 6])
  })
})
