import { KeeperError } from '../../base/errors.ts'
import { type ReplicaId, sessionToHex } from '../../base/ids.ts'
import { epochOf, formatZxid, type Zxid } from '../../base/zxid.ts'
import type { ZnodeClient } from '../../client/api.ts'
import type { Clock } from '../../client/clock.ts'
import type { Connector } from '../../client/frame-pipe.ts'
import { onPageEvent } from '../../lifecycle/page-events.ts'
import type { Inspection } from '../api.ts'
import type { Backend } from '../backend.ts'

/**
 * The base class of the backends of pages without a replica. A backend connects a keeper to
 * whatever serves its session. This one rejects the operations that need a replica with
 * `Unsupported`.
 */
export abstract class ClientBackend implements Backend {
  readonly id: string
  readonly keptByHost: boolean = false
  failure: KeeperError | null = null
  readonly clock: Clock & { readonly close?: () => void }
  abstract readonly connect: Connector
  abstract readonly lateNotice: Backend['lateNotice']
  /** Aborts when the backend is closed. */
  protected readonly over = new AbortController()
  /** The explanation in the `Unsupported` errors. */
  protected readonly why: string = 'this page is only a client'

  constructor(clock: ClientBackend['clock'], id: string = crypto.randomUUID()) {
    this.clock = clock
    this.id = id
  }

  async join(): Promise<void> {}

  async holdSession(): Promise<void> {}

  /**
   * Calls `end` when the page is unloaded. A page that enters the back/forward cache keeps its
   * session.
   */
  whenPageCloses(end: () => void): void {
    if (!('document' in globalThis)) return
    onPageEvent('pagehide', ({ persisted }) => persisted || end(), { rank: 'session', signal: this.over.signal })
  }

  inspect(client: ZnodeClient): Promise<Inspection> {
    return inspectClient(client, this.about())
  }

  invitation(): Promise<never> {
    return this.#reject('invitation')
  }

  stepDown(): Promise<never> {
    return this.#reject('stepDown')
  }

  ensembleToFork(): Promise<never> {
    return this.#reject('recover')
  }

  reconfig(): Promise<never> {
    return this.#reject('reconfig')
  }

  async close(): Promise<void> {
    this.over.abort()
    this.clock.close?.()
  }

  /** Returns the fields of `inspect()` that identify the ensemble and the current server. */
  protected abstract about(): Pick<Inspection, 'ensemble' | 'ensembleId' | 'server'>

  async #reject(method: string): Promise<never> {
    throw new KeeperError('Unsupported', `${method} is for pages with a replica: ${this.why}.`)
  }
}

/**
 * Builds the result of `inspect()` for a page without a replica. Fields that a client cannot know
 * are 0, empty or null.
 */
async function inspectClient(
  client: ZnodeClient,
  about: Pick<Inspection, 'ensemble' | 'ensembleId' | 'server'>,
): Promise<Inspection> {
  const here = client.state === 'connected'
  const [ephemerals, below] = here
    ? await Promise.all([client.getEphemerals(), client.getAllChildrenNumber('/')])
    : [[], 0]
  const zxid = formatZxid(client.lastZxid as Zxid)
  const epoch = epochOf(client.lastZxid)
  const session = { id: `0x${sessionToHex(client.sessionId)}`, timeout: client.sessionTimeout }
  return {
    ...about,
    replica: 0 as ReplicaId,
    forkedFrom: null,
    incarnation: 0,
    browser: '',
    role: here ? 'observing' : 'looking',
    leader: null,
    parent: null,
    epoch: { accepted: epoch, current: epoch },
    zxid: { last: zxid, durable: zxid, committed: zxid, applied: zxid },
    voters: [],
    joint: false,
    demoted: false,
    format: 0,
    links: [],
    sessions: here ? [{ ...session, ephemerals: ephemerals.length, here }] : [],
    tree: { znodes: below + 1, dataBytes: 0, watches: 0, digest: '' },
    storage: { entries: 0, bytes: null, state: 'open' },
    files: { count: 0, bytes: 0 },
    marks: {},
  }
}
