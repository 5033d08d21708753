import { afterEach, expect, test } from 'vitest'
import { readConnectRequest } from '../../../src/jute/headers.ts'
import { Reader } from '../../../src/jute/reader.ts'
import { LATEST_RELEASE } from '../../fixtures/releases/releases.ts'
import { loadRelease, type Release, TODAY } from '../../simulation/tasks/releases.ts'
import { Tabs } from '../recipes/tabs.ts'

const tabs = new Tabs()
afterEach(() => tabs.close())

/** Connects a client of the release, writes with it, and returns the version that it has offered. */
async function offerOf({ Client }: Release): Promise<number> {
  const frames: Uint8Array[] = []
  tabs.fate = (frame) => {
    frames.push(frame)
    return 'passes'
  }
  const { client } = await tabs.open(10_000, false, Client)
  await tabs.until(client.create('/n', null, { mode: 'ephemeral' }))
  await tabs.until(client.close())
  // A frame starts with its length.
  return readConnectRequest(new Reader((frames[0] as Uint8Array).subarray(4))).offer?.version ?? 0
}

test('a client offers a higher version than that of the latest release, and both are served', async () => {
  const released = await offerOf(await loadRelease(LATEST_RELEASE))
  expect(released).toBeGreaterThanOrEqual(3)
  expect(await offerOf(TODAY)).toBeGreaterThan(released)
})
