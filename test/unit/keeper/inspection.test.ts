import { expect, test } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import { jsonable } from '../../../src/base/jsonable.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { inspection } from '../../../src/keeper/admin/inspection.ts'

test('inspect() writes the id of a session as JSON writes the owner of its nodes, also if it begins with zeros', () => {
  const id = 0xabcn as SessionId
  const server = { sessions: [{ id, timeout: 10_000, ephemerals: 1, here: true }] }
  const zxid = { last: 0 as Zxid, durable: 0 as Zxid, committed: 0 as Zxid, applied: 0 as Zxid }
  const state = { server, zxid, links: [], held: { files: 0, bytes: 0 } }
  const started = { forkedFrom: null }
  const { sessions } = inspection('e', started as never, state as never, {
    connecting: [],
    linkCount: 0,
    transferred: new Map(),
    open: [],
  })
  const { ephemeralOwner } = JSON.parse(JSON.stringify(jsonable({ ephemeralOwner: id })))
  expect(sessions).toEqual([{ id: ephemeralOwner, timeout: 10_000, ephemerals: 1, here: true }])
})
