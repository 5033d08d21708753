import { expect, it } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import type { ReplicaState } from '../../../src/replica/api.ts'
import { DeadSessionCloser } from '../../../src/replica/service/dead-session-closer.ts'

const session = 7n as SessionId
const settled = () => new Promise((resolve) => setTimeout(resolve, 0))

function ensemble() {
  const asked: SessionId[] = []
  const alive = new Set([session])
  const saidGoodbye: SessionId[] = []
  const replica = {
    endSession: (id: SessionId) => void asked.push(id),
    inspect: async () =>
      ({ serving: true, server: { sessions: [...alive].map((id) => ({ id })) } }) as unknown as ReplicaState,
  }
  const closer = new DeadSessionCloser(replica, (id) => void saidGoodbye.push(id))
  return { asked, saidGoodbye, alive, closer }
}

it('waits until the replica can handle requests', () => {
  const { asked, saidGoodbye, closer } = ensemble()
  closer.add(session, 'said goodbye')
  expect([asked, saidGoodbye]).toEqual([[], [session]])
  closer.serving(true)
  expect(asked).toEqual([session])
})

it('requests the end of the session immediately, and retries until the session is gone', async () => {
  const { asked, saidGoodbye, alive, closer } = ensemble()
  closer.serving(true)
  closer.add(session, 'crashed')
  expect(saidGoodbye).toEqual([])
  closer.repeat()
  await settled()
  expect(asked).toEqual([session, session])
  closer.serving(false)
  closer.serving(true)
  expect(asked).toHaveLength(3)
  alive.clear()
  closer.repeat()
  await settled()
  closer.serving(false)
  closer.serving(true)
  expect(asked).toHaveLength(3)
})
