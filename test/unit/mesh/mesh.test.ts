import { expect, it } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { Mesh } from '../../../src/mesh/mesh.ts'
import type { MemberStatus } from '../../../src/mesh/partners.ts'
import { parseSignal } from '../../../src/signaling/parse-signal.ts'
import type { MemberRole, Signal } from '../../../src/signaling/signal.ts'
import type { MemberSignaling } from '../../../src/signaling/signaling.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const other = 'b'.repeat(32) as EnsembleId
const [small, self, third] = [1, 2, 3] as [ReplicaId, ReplicaId, ReplicaId]

/** What each connection gives the page. */

/**
 * A page that dials members with smaller ids. `done`: what it does, in this order. `beforeJoin`:
 * what happens to it while it joins.
 */
async function page(beforeJoin: (mesh: Mesh) => void = () => undefined) {
  let hear: (signal: Signal) => void = () => undefined
  const clock = { now: 0 }
  const done: string[] = []
  const heard: Signal[] = []
  const otherEnsembles: string[] = []
  let joined = false
  const signaling: MemberSignaling = {
    join: async (_, onSignal) => {
      await new Promise((resolve) => setImmediate(resolve))
      hear = onSignal
      joined = true
    },
    send: (signal) =>
      void done.push(`${joined ? '' : 'unheard '}${'to' in signal ? `${signal.kind} to ${signal.to}` : signal.kind}`),
    prepare: async () => undefined,
    leave: () => void done.push('left'),
  }
  const mesh = new Mesh(
    {
      topic: 't',
      ensemble,
      self,
      incarnation: 1,
      signaling,
      iceServers: () => [],
      openConnection: (initiator) => {
        done.push(initiator ? 'dialed' : 'accepted')
        return { signal: () => undefined, close: () => void done.push('closed') }
      },
      now: () => clock.now,
      random: () => 0.5,
    },
    {
      addLink: async () => undefined,
      bindLink: () => undefined,
      signalled: (signal) => void heard.push(signal),
      otherEnsemble: (id) => void otherEnsembles.push(id),
      notice: () => undefined,
    },
  )
  const joining = mesh.join()
  beforeJoin(mesh)
  await joining
  const first = done.splice(0)
  const head = { ensemble, from: small, incarnation: 1, version: VERSION }
  return { mesh, clock, done, first, heard, otherEnsembles, head, hear: (signal: Signal) => hear(signal) }
}

it('a member of another ensemble gets an answer, by which it learns of this one, and nothing more', async () => {
  const { done, heard, otherEnsembles, head, hear } = await page()
  const ofOther = { ...head, ensemble: other }
  hear({ ...ofOther, kind: 'announce' })
  expect([done.splice(0), otherEnsembles.splice(0)]).toEqual([['here to 1'], [other]])
  hear({ ...ofOther, kind: 'here', to: self })
  hear({ ...ofOther, kind: 'signal', to: self, attempt: 9, data: { type: 'offer', sdp: 'v=0' } })
  hear({ ...ofOther, kind: 'stepDown', to: self })
  hear({ ...ofOther, kind: 'sessionEnded', session: '1'.repeat(16) })
  hear({ ...ofOther, kind: 'bye' })
  expect([done, heard]).toEqual([[], []])
  expect(new Set(otherEnsembles)).toEqual(new Set([other]))
})

it('signals for other members are ignored', async () => {
  const { done, heard, head, hear } = await page()
  hear({ ...head, kind: 'here', to: third })
  hear({ ...head, from: third, kind: 'signal', to: small, attempt: 9, data: { type: 'offer', sdp: 'v=0' } })
  hear({ ...head, kind: 'stepDown', to: third })
  expect([done, heard]).toEqual([[], []])
  hear({ ...head, kind: 'stepDown', to: self })
  hear({ ...head, from: third, kind: 'signal', to: self, attempt: 9, data: { type: 'offer', sdp: 'v=0' } })
  expect([done, heard.map(({ kind }) => kind)]).toEqual([['accepted'], ['stepDown']])
})

it('a goodbye that comes twice does not end the next incarnation of its sender', async () => {
  const { heard, head, hear } = await page()
  hear({ ...head, kind: 'bye' })
  hear({ ...head, incarnation: 2, kind: 'announce' })
  hear({ ...head, kind: 'bye' })
  expect(heard).toEqual([{ ...head, kind: 'bye' }])
})

it('the connection to a page that said goodbye stays open for half a second, for its last messages', async () => {
  const { mesh, clock, done, head, hear } = await page()
  const data = { type: 'offer', sdp: 'v=0' } as const
  hear({ ...head, from: third, kind: 'signal', to: self, attempt: 9, data })
  mesh.linkOpened(third, 9)
  hear({ ...head, from: third, kind: 'bye' })
  clock.now = 499
  mesh.ticked()
  expect(done.splice(0)).toEqual(['accepted'])
  clock.now = 500
  mesh.ticked()
  expect(done).toEqual(['closed'])
})

it('a page that is left says goodbye and keeps its connections open until it is closed', async () => {
  const { mesh, done, head, hear } = await page()
  hear({ ...head, kind: 'announce' })
  done.splice(0)
  mesh.leave()
  hear({ ...head, from: third, kind: 'announce' })
  expect(done.splice(0)).toEqual(['bye', 'left'])
  mesh.close()
  expect(done).toEqual(['closed'])
})

it('close closes all connections and says goodbye before it returns, and nothing happens afterwards', async () => {
  const { mesh, done, head, hear } = await page()
  hear({ ...head, kind: 'announce' })
  hear({ ...head, from: third, kind: 'signal', to: self, attempt: 9, data: { type: 'offer', sdp: 'v=0' } })
  done.splice(0)
  mesh.close()
  expect(done.splice(0)).toEqual(['closed', 'closed', 'bye', 'left'])
  mesh.close()
  mesh.ticked()
  hear({ ...head, kind: 'announce' })
  expect(done).toEqual([])
})

it('a page announces itself only when it has joined, whatever its replica reports before', async () => {
  const status = { voters: [], leader: null, parent: null, wantedBy: null, serving: false }
  const { first } = await page((mesh) => {
    mesh.statusChanged({ ...status, stands: 'observes' })
    mesh.ticked()
  })
  expect(first).toEqual(['announce'])
})

const served = (stands: MemberRole): MemberStatus => ({
  stands,
  voters: [stands === 'observes' ? small : self],
  leader: small,
  parent: null,
  wantedBy: null,
  serving: true,
})

it('answers no routine announcement, unless it announces itself so seldom that others forget it', async () => {
  const { mesh, done, head, hear } = await page()
  const announce = (from: number, routine?: true): string[] => {
    done.length = 0
    hear({ ...head, from: from as ReplicaId, kind: 'announce', stands: 'observes', ...(routine && { routine }) })
    return done
  }
  mesh.statusChanged(served('leads'))
  expect(announce(third, true)).toEqual([])
  expect(announce(third)).toEqual(['here to 3'])
  mesh.statusChanged(served('observes'))
  hear({ ...head, kind: 'here', to: self, stands: 'leads' })
  for (let id = 10; id < 40; id++) expect(announce(id, true)).toEqual([])
  for (let id = 40; id < 50; id++) announce(id, true)
  expect(announce(50, true)).toEqual(['here to 50'])
})

it('tells a member with a higher version that it ends, and opens no link to it', async () => {
  const { done, head, hear } = await page()
  hear({ ...head, version: VERSION + 1, kind: 'here', to: self, stands: 'leads', call: true })
  expect(done).toEqual(['outdated'])
})

it('answers even a routine announcement of a lower version, whose sender then ends', async () => {
  const { mesh, done, head, hear } = await page()
  mesh.statusChanged(served('leads'))
  done.length = 0
  hear({ ...head, from: third, version: VERSION - 1, kind: 'announce', stands: 'observes', routine: true })
  hear({ ...head, version: VERSION - 1, kind: 'outdated', stands: 'votes' })
  expect(done).toEqual(['here to 3'])
})

it('reads the version of a newer signal whose kind it does not know', () => {
  const head = { ensemble, from: small, incarnation: 1 }
  expect(parseSignal({ ...head, version: VERSION + 1, kind: 'greeting' })?.version).toBe(VERSION + 1)
  expect(parseSignal({ ...head, version: VERSION, kind: 'greeting' })).toBeNull()
})

it('immediately dials a member that is needed for a file', async () => {
  const { mesh, done, head, hear } = await page()
  mesh.statusChanged(served('leads'))
  hear({ ...head, kind: 'here', to: self, stands: 'observes' })
  done.length = 0
  mesh.needAlso([small])
  expect(done).toEqual(['dialed'])
})
