import { expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { ReopeningTab } from '../../../src/keeper/tab/reopening-tab.ts'
import type { Tab } from '../../../src/keeper/tab/tab.ts'

const CLOSED = new KeeperError('Closed', 'The replica of this page has ended.')

function tabThat(answer: () => Promise<unknown>): Tab {
  const copies = { copies: answer, removeCopy: answer }
  const lifecycle = { join: async () => undefined, releaseSession: () => undefined }
  return { inspect: answer, invitation: answer, copies, started: {}, failure: null, ...lifecycle } as unknown as Tab
}

const reopening = (...tabs: Tab[]): Promise<ReopeningTab> =>
  ReopeningTab.open({ start: async () => tabs.shift() as Tab, isIrreplaceable: () => false, notice: () => undefined })

const CALLS: Readonly<Record<string, (tab: ReopeningTab) => Promise<unknown>>> = {
  inspect: (tab) => tab.inspect(),
  invitation: (tab) => tab.invitation('member'),
  copies: (tab) => tab.copies.copies(),
}

test.each(Object.entries(CALLS))('%s is repeated if the replica restarts during the call', async (_, call) => {
  const first: Tab = tabThat(async () => {
    first.onstop?.({ kind: 'failed', error: CLOSED })
    throw CLOSED
  })
  expect(
    await call(
      await reopening(
        first,
        tabThat(async () => 'second'),
      ),
    ),
  ).toBe('second')
})

test('a call rejects if the replica has ended permanently', async () => {
  const ended = tabThat(() => Promise.reject(CLOSED))
  await expect((await reopening(ended)).inspect()).rejects.toBe(CLOSED)
})
