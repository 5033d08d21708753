// Browsers take turns with an ensemble whose vote and log are at a signaling server.
import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { RECORDED_SECRET } from './recordings.ts'
import type { Servers } from './servers.ts'

export const ENSEMBLE = 'notes'

export async function startServer(servers: Servers, ...more: string[]) {
  const command = servers.command(['signal', '--listen', '127.0.0.1:0', '--keep', servers.folder, ...more])
  const url = await command.waitFor(/ws:[^\s,]+/)
  const health = async () => (await fetch(new URL('/health', url.replace('ws:', 'http:')))).json()
  return {
    options: { signaling: [url], secret: RECORDED_SECRET },
    bytes: async (): Promise<number> => (await health()).kept.bytes,
    stop: () => Promise.all([command.kill('SIGTERM'), command.exit]),
  }
}

/** Creates `bytes` of data, and waits until the server has the vote. */
export async function createEnsemble(page: Page, options: Parameters<typeof open>[2], bytes: number): Promise<void> {
  await open(page, ENSEMBLE, options)
  await page.evaluate(async (length) => {
    await window.keeper.create('/note')
    await window.keeper.create('/large')
    await window.keeper.create('/data', new Uint8Array(length).fill(7))
    await window.keeper.invitation()
  }, bytes)
  const votesHere = () =>
    page.evaluate(async () => {
      const { voters, replica, joint } = await window.keeper.inspect()
      return joint || voters.includes(replica)
    })
  await expect.poll(votesHere).toBe(false)
}

/** Overwrites a node until a snapshot has made the log smaller. */
export async function compact(page: Page, bytes: () => Promise<number>): Promise<void> {
  let longest = 0
  const shrinks = async (): Promise<boolean> => {
    await page.evaluate(async () => void (await window.keeper.setData('/large', new Uint8Array(20_000))))
    const now = await bytes()
    longest = Math.max(longest, now)
    return now < longest
  }
  await expect.poll(shrinks, { intervals: [50] }).toBe(true)
}

/** Reads the note and the data, replaces the note, and closes the keeper. */
export const takeTurn = (page: Page, note: string) =>
  page.evaluate(async (text) => {
    const { keeper, tabkeeper } = window
    const before = tabkeeper.textOf(await keeper.getData('/note'))
    const { data } = await keeper.getData('/data')
    await keeper.setData('/note', text)
    await keeper.close()
    return [before, data?.filter((byte) => byte === 7).length]
  }, note)
