import type { EnsembleId, LinkId, ReplicaId } from '../../src/base/ids.ts'
import { TIMES } from '../../src/base/limits.ts'
import { formatZxid, makeZxid, type Zxid } from '../../src/base/zxid.ts'
import type { Fact } from '../../src/zab/facts.ts'
import { encodeConfig, encodeFormat } from '../../src/zab/membership.ts'
import type { Message } from '../../src/zab/messages.ts'
import type { PeerOptions } from '../../src/zab/options.ts'
import { makePeer, type Peer } from '../../src/zab/peer.ts'
import { startFollowing, startLeading, stepDown } from '../../src/zab/roles.ts'
import { type DiskState, emptyDisk, hasEntry, land, type Pending, recover } from './disk.ts'
import { Interned } from './interned.ts'
import {
  appliedFrom,
  checkLocally,
  keyOf,
  type Local,
  mutableCopy,
  Running,
  renumber,
  reverseLinks,
} from './small-local.ts'

/**
 * An event of one peer. `reversed`: the core sees the links in the opposite order, which matters if
 * several followers connected before it led.
 */
export type Event =
  | { readonly kind: 'received'; readonly from: ReplicaId; readonly message: number; readonly reversed: boolean }
  | { readonly kind: 'landed'; readonly reversed: boolean }
  | { readonly kind: 'led'; readonly reversed: boolean }
  | { readonly kind: 'followed'; readonly leader: ReplicaId }
  | { readonly kind: 'gaveUp' }
  | { readonly kind: 'requested'; readonly request: number }
  /** `keep` of the issued writes reached the disk. All links are new. */
  | { readonly kind: 'crashed'; readonly keep: number; readonly link: LinkId }
  | { readonly kind: 'relinked'; readonly to: ReplicaId; readonly link: LinkId }

/** The visible effects of an event. */
export interface Effect {
  readonly next: number
  readonly sends: readonly { readonly to: ReplicaId; readonly message: number }[]
  readonly delivered: readonly Zxid[]
}

/** What the search needs to know of a peer's state at every step. */
export interface View {
  readonly writes: number
  readonly role: Peer['role']['kind']
  /** Whether the oracle may give it a role. */
  readonly free: boolean
  readonly takesRequests: boolean
  /** The epoch of an established leader; otherwise 0. */
  readonly epoch: number
  /** The number of followers that connected before it led. */
  readonly early: number
  readonly applied: number
  readonly holds: (zxid: Zxid) => boolean
  /** The entries on its disk, as they would be applied. */
  readonly log: () => readonly string[]
}

const ENSEMBLE = '0'.repeat(32) as EnsembleId

/**
 * All states that one peer can be in, each with a number, and the effect of each event on each of
 * them. The product's core computes each effect once. There are few such states; only their
 * combinations are many.
 */
export class SmallPeers {
  readonly #locals = new Interned<{
    readonly local: Local
    readonly view: View
    readonly effects: Map<number, Effect>
  }>()
  readonly #events = new Interned<Event>()
  readonly #applied = new Interned<readonly string[]>()
  readonly messages = new Interned<Message>()
  readonly #ids: readonly ReplicaId[]
  readonly #merged: boolean
  #steps = 0

  /** `merged`: treat states as equal that differ only in fields that nothing reads. */
  constructor(size: number, merged: boolean) {
    this.#merged = merged
    this.#ids = Array.from({ length: size }, (_, i) => (i + 1) as ReplicaId)
  }

  /** The first state: looking, with links to all peers, and no message sent yet. */
  begin(id: ReplicaId): number {
    const founding = [
      {
        zxid: makeZxid(0, 1),
        kind: 'config',
        bytes: encodeConfig({ ensemble: ENSEMBLE, voters: this.#ids, oldVoters: null }),
      },
      { zxid: makeZxid(0, 2), kind: 'format', bytes: encodeFormat(1) },
    ] as const
    const disk = emptyDisk(ENSEMBLE, id, founding)
    return this.#numberOf(this.#start(id, disk, 1 as LinkId))
  }

  view(local: number): View {
    return this.#locals.at(local).view
  }

  /** The history with this number. */
  appliedAt(applied: number): readonly string[] {
    return this.#applied.at(applied)
  }

  eventId(event: Event): number {
    return this.#events.idOf(JSON.stringify(event), () => event)
  }

  effect(local: number, event: number): Effect {
    const { effects } = this.#locals.at(local)
    let effect = effects.get(event)
    if (effect === undefined) {
      effect = this.#compute(this.#locals.at(local).local, this.#events.at(event))
      effects.set(event, effect)
    }
    return effect
  }

  /** A description of the state that does not depend on the peer's id. */
  outline(local: number): string {
    const { peer, disk, writes, applied } = this.#locals.at(local).local
    const { role } = peer
    const phase = role.kind === 'looking' ? (role.settling ? 'settling' : '') : `${role.phase} of ${role.epoch}`
    const log = disk.entries.map(({ zxid }) => formatZxid(zxid))
    return `${role.kind} ${phase}, disk ${disk.acceptedEpoch}/${disk.currentEpoch} ${log}, ${writes.length} writes, ${applied.length} applied`
  }

  /** The number of different states of a peer, and of steps that the core has computed. */
  get counts(): { readonly locals: number; readonly steps: number } {
    return { locals: this.#locals.size, steps: this.#steps }
  }

  #start(id: ReplicaId, disk: DiskState, link: LinkId): Running['local'] {
    const peer = makePeer(optionsOf(id), recover(disk), 1)
    const local = this.#running({ peer, disk, writes: [], applied: appliedFrom(disk, disk.committed) })
    for (const to of this.#ids) if (to !== id) local.act(opened(to, link))
    local.act({ kind: 'ticked', now: 1 })
    return local.local
  }

  #running(local: Running['local']): Running {
    return new Running(local, (message) => this.messages.idOf(keyOf(message, false), () => message))
  }

  #compute(before: Local, event: Event): Effect {
    this.#steps++
    const running = this.#running(mutableCopy(before))
    const { peer, disk, writes } = running.local
    switch (event.kind) {
      case 'received': {
        const link = peer.links.get(event.from)?.link
        if (event.reversed) reverseLinks(peer)
        if (link !== undefined)
          running.act({ kind: 'received', from: event.from, link, message: this.messages.at(event.message) })
        break
      }
      case 'landed': {
        const first = writes.shift() as Pending
        if (event.reversed) reverseLinks(peer)
        land(disk, first)
        running.act({ kind: 'stored', write: first.write })
        break
      }
      case 'led':
        if (event.reversed) reverseLinks(peer)
        running.force(startLeading)
        break
      case 'followed':
        running.force((mine, orders) => startFollowing(mine, event.leader, orders))
        break
      case 'gaveUp':
        running.force((mine, orders) => stepDown(mine, 'timeout', orders))
        break
      case 'requested':
        running.act({ kind: 'requested', requests: [new Uint8Array([event.request])] })
        break
      case 'crashed': {
        for (const pending of writes.slice(0, event.keep)) land(disk, pending)
        const next = this.#start(peer.options.id, disk, event.link)
        return { next: this.#numberOf(next), sends: [], delivered: [] }
      }
      case 'relinked': {
        const old = peer.links.get(event.to)?.link
        if (old !== undefined) running.act({ kind: 'linkClosed', peer: event.to, link: old, reason: 'reset' })
        running.act(opened(event.to, event.link))
        break
      }
    }
    const { local, sends, delivered } = running
    checkLocally(before, local)
    return { next: this.#numberOf(local), sends, delivered }
  }

  #numberOf(local: Running['local']): number {
    if (this.#merged) renumber(local)
    return this.#locals.idOf(keyOf(local, this.#merged), () => ({
      local,
      view: this.#viewOf(local),
      effects: new Map(),
    }))
  }

  #viewOf({ peer, disk, writes, applied }: Local): View {
    const { role } = peer
    return {
      writes: writes.length,
      role: role.kind,
      free: role.kind === 'looking' && !role.settling,
      takesRequests: role.kind === 'leading' && role.phase === 'broadcast',
      epoch: role.kind === 'leading' && role.phase !== 'discovery' ? role.epoch : 0,
      early: [...peer.links.values()].filter(({ earlyInfo }) => earlyInfo !== null).length,
      applied: this.#applied.idOf(JSON.stringify(applied), () => applied),
      holds: (zxid) => hasEntry(disk, zxid),
      log: () => appliedFrom(disk, Number.POSITIVE_INFINITY),
    }
  }
}

const optionsOf = (id: ReplicaId): PeerOptions => ({
  id,
  browser: 'one',
  format: 1,
  voters: 3,
  timing: TIMES,
  proposalsInFlightMax: 64,
  batchBytesMax: 1 << 20,
  historyEntriesMax: 1000,
  observersMax: 8,
  seed: 1,
})

const opened = (peer: ReplicaId, link: LinkId): Fact => ({
  kind: 'linkOpened',
  peer,
  link,
  about: { incarnation: 1, browser: 'one' },
})
