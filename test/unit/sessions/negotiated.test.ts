import { describe, expect, it } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import { NO_SESSION } from '../../../src/base/ids.ts'
import { PERMISSIONS, XIDS } from '../../../src/jute/opcodes.ts'
import type { Request } from '../../../src/jute/protocol.ts'
import { encodeConnectRequest } from '../../../src/jute/protocol.ts'
import { digestId } from '../../../src/tree/acl.ts'
import { create } from '../tree/ensemble.ts'
import { Pair } from './pair.ts'

const NUMBERING = 77
const set = (path: string): Request => ({ kind: 'setData', path, data: null, version: -1 })
const resume = (relativeZxid: number, more = {}): Request => ({
  kind: 'resumeWatches',
  relativeZxid,
  dataWatches: [],
  existWatches: [],
  childWatches: [],
  persistentWatches: [],
  persistentRecursiveWatches: [],
  last: true,
  ...more,
})

/** Connects a client that numbers its requests to the first replica. */
function numbered(pair: Pair) {
  pair.connect(0, 1, 0n, new Uint8Array(16), 0, NUMBERING)
  pair.commit()
  return pair.connected(1)
}

describe('a connection on which a client offers to number its requests', () => {
  it('learns whether the numbering continues; a client that offers nothing is answered as by ZooKeeper', () => {
    const pair = new Pair()
    const { sessionId, passwd, grant } = numbered(pair)
    const since = pair.servers[0].applied
    expect(grant).toEqual({ version: VERSION, continued: false, since })
    pair.connect(1, 2, sessionId, passwd, 0, NUMBERING, since)
    pair.commit()
    expect(pair.connected(2).grant).toEqual({ version: VERSION, continued: true, since })
    pair.connect(0, 3, sessionId, passwd, 0, NUMBERING + 1, since)
    pair.commit()
    expect(pair.connected(3).grant).toEqual({ version: VERSION, continued: false, since: pair.servers[0].applied })
    pair.connect(0, 4, sessionId, passwd)
    pair.commit()
    expect(pair.connected(4)).not.toHaveProperty('grant')
    pair.ask(0, 4, [XIDS.acknowledge, { kind: 'acknowledge', repliesRead: 1 }], [XIDS.setWatches, resume(0)])
    expect(pair.seen(4).map(({ err }) => err)).toEqual(Array(2).fill(ERROR_CODES.Unimplemented))
  })

  it.each([
    ['an older', VERSION - 1, 1],
    ['a newer', VERSION + 1, 0],
  ])(
    'is refused before it gets a session if it has %s version, and learns that of the server',
    (_, version, reports) => {
      const pair = new Pair()
      for (const id of [1, 2]) {
        pair.carryOut(pair.servers[0].connectionOpened(id, { from: 'peer', address: '' }))
        const connect = {
          protocolVersion: 0,
          lastZxidSeen: 0,
          timeOut: 4000,
          passwd: new Uint8Array(16),
          readOnly: false,
        }
        const offer = { version, numberingId: NUMBERING, since: 0 }
        pair.frame(0, id, encodeConnectRequest({ ...connect, sessionId: NO_SESSION, offer }))
        pair.commit()
        expect(pair.closed.get(id)).toBe('a client of another version')
        expect(pair.seen(id)).toMatchObject([{ xid: VERSION, err: ERROR_CODES.Unimplemented }])
      }
      expect([pair.olderClients, pair.servers[0].status().sessions]).toEqual([reports, []])
    },
  )

  it('gets from another replica the replies that the first one would have sent, and no request is executed twice', () => {
    const pair = new Pair()
    const { sessionId, passwd } = numbered(pair)
    pair.ask(0, 1, [1, create('/s-', 2)], [2, create('/s-', 2)])
    // The second replica has applied neither.
    pair.commit(2)
    pair.carryOut(pair.servers[0].connectionClosed(1))
    pair.connect(1, 2, sessionId, passwd, 0, NUMBERING)
    pair.commit()
    pair.seen(2)
    pair.ask(1, 2, [1, create('/s-', 2)], [2, create('/s-', 2)], [3, create('/s-', 2)])
    pair.commit()
    expect(pair.seen(2).map(({ xid, err }) => [xid, err])).toEqual([1, 2, 3].map((xid) => [xid, 0]))
    expect(pair.servers.map((server) => server.status().znodes)).toEqual([7, 7])
    expect(pair.servers[0].digest).toBe(pair.servers[1].digest)
    // The replica forgets the replies that the client has acknowledged.
    pair.ask(1, 2, [XIDS.acknowledge, { kind: 'acknowledge', repliesRead: 3 }], [2, create('/s-', 2)])
    pair.commit()
    expect(pair.seen(2)).toMatchObject([{ xid: 2, err: ERROR_CODES.ConnectionLoss }])
  })
})

describe('watches that are set again after a reconnect', () => {
  it('report each missed change once, however many of them match, and one-shot watches only until they are used up', () => {
    const pair = new Pair()
    const { sessionId, passwd } = numbered(pair)
    pair.ask(0, 1, [1, create('/a')], [2, create('/b')])
    pair.commit()
    const since = pair.servers[0].applied
    pair.ask(0, 1, [3, set('/a')], [4, create('/a/c')], [5, set('/b')], [6, set('/a')])
    pair.commit()
    pair.connect(1, 2, sessionId, passwd, since, NUMBERING)
    pair.commit()
    pair.seen(2)
    pair.ask(
      1,
      2,
      [XIDS.setWatches, resume(since, { persistentWatches: ['/a'], dataWatches: ['/b'], last: false })],
      [XIDS.setWatches, resume(since, { persistentRecursiveWatches: ['/'], dataWatches: ['/a'] })],
    )
    const changes = ['/a', '/a/c', '/a', '/b', '/a'].map((event, at) => [-1, event, since + (at > 1 ? at : at + 1)])
    expect(pair.seen(2).map(({ xid, event, zxid, err }) => (xid === -1 ? [xid, event, zxid] : [xid, err]))).toEqual([
      ...changes,
      [XIDS.setWatches, 0],
    ])
    pair.ask(1, 2, [7, set('/b')])
    pair.commit()
    expect(pair.seen(2).map(({ xid }) => xid)).toEqual([-1, 7])
  })

  it('report only what the client was allowed to read when it happened', () => {
    const pair = new Pair()
    const { sessionId, passwd } = numbered(pair)
    const closed = [{ perms: PERMISSIONS.read, scheme: 'digest', id: digestId('bob:secret') }]
    pair.session(0, 9)
    pair.ask(0, 9, [1, { kind: 'auth', type: 0, scheme: 'digest', auth: Buffer.from('bob:secret') }])
    pair.ask(0, 1, [1, create('/a')])
    pair.commit()
    const since = pair.servers[0].applied
    pair.ask(0, 1, [2, set('/a')], [3, { kind: 'setACL', path: '/a', acl: closed, version: -1 }])
    pair.ask(0, 9, [2, { kind: 'delete', path: '/a', version: -1 }])
    pair.commit()
    pair.connect(0, 2, sessionId, passwd, since, NUMBERING)
    pair.commit()
    pair.seen(2)
    pair.ask(0, 2, [XIDS.setWatches, resume(since, { persistentRecursiveWatches: ['/'] })])
    expect(pair.seen(2).map(({ event, zxid }) => [event, zxid - since])).toEqual([
      ['/a', 1],
      [undefined, 4],
    ])
  })

  it('report an error where the replica knows only a snapshot, which does not show the changes that led to it', () => {
    const pair = new Pair()
    const { sessionId, passwd } = numbered(pair)
    pair.ask(0, 1, [1, create('/a')])
    pair.commit()
    const [first, second] = pair.servers
    const since = first.applied - 1
    second.serving(false)
    second.restore(first.applied, [...first.snapshot()])
    second.serving(true)
    pair.connect(1, 2, sessionId, passwd, since, NUMBERING)
    pair.commit()
    pair.seen(2)
    pair.ask(1, 2, [XIDS.setWatches, resume(since, { existWatches: ['/a'], persistentWatches: ['/'] })])
    expect(pair.seen(2).map(({ xid, event, err }) => [xid, event, err])).toEqual([
      [XIDS.setWatches, undefined, ERROR_CODES.DataInconsistency],
      [-1, '/a', 0],
    ])
  })
})
