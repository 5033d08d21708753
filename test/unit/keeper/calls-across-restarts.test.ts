import { expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { ZnodeClient } from '../../../src/client/api.ts'
// The calls load this chunk, which must not count towards a test's time limit.
import '../../../src/keeper/background-chunk.ts'
import type { Backend } from '../../../src/keeper/backend.ts'
import { tabBackend } from '../../../src/keeper/tab-backend.ts'
import { ReopeningTab } from '../../../src/tab/reopening-tab.ts'
import type { Tab } from '../../../src/tab/tab.ts'

const CLOSED = new KeeperError('Closed', 'The replica of this page has ended.')

function tabThat(answer: () => Promise<unknown>): Tab {
  const replica = { inspect: answer, copies: answer }
  const lifecycle = { join: async () => undefined, releaseSession: () => undefined }
  return { replica, expectMember: answer, started: {}, failure: null, ...lifecycle } as unknown as Tab
}

async function reopening(...tabs: Tab[]): Promise<Backend> {
  const start = async (): Promise<Tab> => tabs.shift() as Tab
  return tabBackend(await ReopeningTab.open({ start, isIrreplaceable: () => false, notice: () => undefined }), 'e')
}

const inspect = (backend: Backend): Promise<unknown> => backend.inspect({} as ZnodeClient)

const CALLS: Readonly<Record<string, (backend: Backend) => Promise<unknown> | undefined>> = {
  inspect,
  invitation: (backend) => backend.invitation('member'),
  copies: (backend) => backend.copies?.copies(),
}

test.each(Object.entries(CALLS))('%s is repeated if the replica restarts during the call', async (_, call) => {
  const first: Tab = tabThat(async () => {
    first.onstop?.({ kind: 'failed', error: CLOSED })
    throw CLOSED
  })
  const answer = new Error('the answer of the second replica')
  const second = tabThat(() => Promise.reject(answer))
  await expect(call(await reopening(first, second))).rejects.toBe(answer)
})

test('a call is repeated if its rejection overtakes the news of the restart', async () => {
  const first: Tab = tabThat(async () => {
    // The file host answers on a port of its own.
    setTimeout(() => first.onstop?.({ kind: 'failed', error: CLOSED }))
    throw CLOSED
  })
  const answer = new Error('the answer of the second replica')
  const second = tabThat(() => Promise.reject(answer))
  await expect(inspect(await reopening(first, second))).rejects.toBe(answer)
})

test('a call rejects if the replica has ended permanently', async () => {
  const ended = tabThat(() => Promise.reject(CLOSED))
  await expect(inspect(await reopening(ended))).rejects.toBe(CLOSED)
})
