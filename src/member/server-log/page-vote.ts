import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import { isWitness } from '../../base/witness-id.ts'
import type { Started } from '../../replica/service/service-api.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import { expectOthers, expectsOthers } from './expected-devices.ts'
import type { PageVoter, Step } from './replicator.ts'
import type { VotingReplica } from './server-vote.ts'

const LOST =
  'has lost what it kept, and with it the only vote: nothing can be written. Go on by `recover` on the device that has the newest data.'
const ELSEWHERE =
  'has answered with another store, which lacks the vote. Writes continue when this page reaches the first store again. If that is lost permanently, reload the page.'
const DAMAGED = 'keeps a damaged log. Open a device that has the newest data, which repairs it.'

/** Why a server keeps nothing more. */
const REFUSED = {
  full: 'has no more room for this ensemble, and keeps nothing new',
  failed: 'cannot write to its disk, and keeps nothing new',
} as const

/** Why a page has not got the vote of a server yet. */
const WAITS_FOR_VOTE = {
  unreachable: 'this page does not reach it. Writes go on when it does',
  connecting: 'this page is connecting to it',
  electing: 'this page is being elected with it',
  held: 'another page writes with it, which this one does not reach',
  done: 'this page waits for another one to lead with it',
  full: 'has no more room. Writes go on when its quota is raised',
  failed: 'cannot write to its disk. Writes go on when it can',
} as const

/** A download is reported when it has taken this many milliseconds, and then as often. */
const PROGRESS_EVERY_MS = 2000

interface Wait {
  readonly code: 'NoQuorum' | 'Starting'
  readonly message: string
  readonly peer?: ReplicaId
}

type Notice =
  | Wait
  | { readonly code: 'NotKept'; readonly message: string }
  | { readonly code: 'Over'; readonly ends: 'NotKept'; readonly message: string }

const megabytes = (bytes: number): string => (bytes / 1e6).toFixed(1)

/** What a page knows of the vote that a signaling server keeps, and what it tells its user. */
export class PageVote {
  readonly #servers: Pick<SignalServers, 'status' | 'keepers'>
  readonly #ensemble: EnsembleId
  readonly #notice: (notice: Notice) => void
  /** See RecordedReplica. */
  readonly vote: PageVoter
  #refused: keyof typeof REFUSED | null = null
  #isLost = false
  /** Null: the replica has a leader, or has not asked the servers yet. */
  #step: Step | null = null
  /** The witness that the replica needs, if any. */
  #voter: ReplicaId | null = null
  /** The replica's own notice, which knows nothing of the servers. Null: it has none. */
  #noQuorum: Wait | null = null
  /** The messages of this wait so far. None is repeated, although the page tries again and again. */
  readonly #told = new Set<string>()
  /** When the download was last reported, or began. Null: none runs. */
  #progressAt: number | null = null

  /** `browser`: its random id. `notice` tells the user. */
  constructor(
    servers: Pick<SignalServers, 'status' | 'keepers'>,
    { ensemble, browser }: Pick<Started, 'ensemble' | 'browser'>,
    { keepVote }: { readonly keepVote?: boolean },
    { runWitness, nextWrite, witnessHeard, endWitness }: VotingReplica,
    notice: (notice: Notice) => void,
  ) {
    this.#servers = servers
    this.#ensemble = ensemble
    this.#notice = notice
    this.vote = {
      browser,
      mayMove: () => keepVote !== true && expectsOthers(ensemble),
      expectOthers: () => expectOthers(ensemble),
      lost: () => {
        // To follow the advice would fork an ensemble whose vote is probably still there.
        const what = servers.status.some(({ hasTwoStores }) => hasTwoStores) ? ELSEWHERE : LOST
        if (!this.#isLost) notice({ code: 'NoQuorum', message: `${this.#name} ${what}` })
        this.#isLost = true
      },
      refused: (why) => {
        if (why === this.#refused) return
        this.#refused = why
        if (why === null) notice({ code: 'Over', ends: 'NotKept', message: `${this.#name} keeps new data again.` })
        else
          notice({
            code: 'NotKept',
            message: `${this.#name} ${REFUSED[why]}. A device that is opened alone may lack what was written last.`,
          })
      },
      reached: (step, now, voter = null) => {
        this.#voter = voter
        this.#reached(step, now)
      },
      runWitness,
      nextWrite,
      witnessHeard,
      endWitness,
    }
  }

  /**
   * Takes the replica's notice that it misses the voter `peer`, or several. That notice may advise
   * `recover`, so it is held back while a server may still have what this page lacks.
   */
  noQuorum(message: string, peer?: ReplicaId): void {
    this.#noQuorum = { code: 'NoQuorum', message, ...(peer === undefined ? {} : { peer }) }
    this.#tell(this.#wait)
  }

  /** Returns why the page has no session yet. `general`: the reason apart from the servers. */
  late(general: Wait): Wait {
    this.#noQuorum ??= general
    const wait = this.#wait ?? general
    this.#told.add(wait.message)
    return wait
  }

  /** The server's name, under the id of its voter. */
  names(voters: readonly ReplicaId[]): Readonly<Record<ReplicaId, string>> {
    const name = this.#name.replace(/^T/, 't')
    return Object.fromEntries(voters.filter((id) => isWitness(this.#ensemble, id)).map((id) => [id, name]))
  }

  #reached(step: Step | null, now: number): void {
    this.#step = step
    if (step?.name === 'downloading') {
      this.#progressAt ??= now
      if (now - this.#progressAt < PROGRESS_EVERY_MS) return
      this.#progressAt = now
    } else this.#progressAt = null
    if (step === null) {
      this.#noQuorum = null
      this.#isLost = false
      this.#told.clear()
    } else if (this.#noQuorum !== null || step.name === 'downloading' || step.name === 'damaged') this.#tell(this.#wait)
  }

  get #wait(): Wait | null {
    const step = this.#step ?? { name: this.#servers.keepers.length > 0 ? 'connecting' : 'unreachable' }
    const name = this.#name
    if (this.#isLost) return null
    if (step.name === 'damaged') return { code: 'NoQuorum', message: `${name} ${DAMAGED}` }
    if (step.name === 'downloading') {
      const progress = `${megabytes(Math.min(step.bytes, step.total))} of at most ${megabytes(step.total)} MB`
      return { code: 'Starting', message: `${name} has newer data, and this page is downloading it: ${progress}.` }
    }
    const peer = this.#noQuorum?.peer ?? this.#voter ?? undefined
    if (peer !== undefined && isWitness(this.#ensemble, peer)) {
      const refused = step.name === 'unreachable' && this.#servers.status.find((one) => one.refused)?.refused
      const why = refused ? `refuses this page: ${refused}` : WAITS_FOR_VOTE[step.name]
      const message = `${name} has the only vote, and ${why}. Until then this page only reads.`
      return { code: 'NoQuorum', message, peer }
    }
    if (step.name !== 'connecting' && step.name !== 'electing') return this.#noQuorum
    return { code: 'Starting', message: `${name} may have newer data, and this page is asking it.` }
  }

  #tell(wait: Wait | null): void {
    if (wait === null || this.#told.has(wait.message)) return
    this.#told.add(wait.message)
    this.#notice(wait)
  }

  /** Without the rest of the address, which may hold a token. */
  get #name(): string {
    const { keepers, status } = this.#servers
    const known = keepers[0] ?? (status.length === 1 ? status[0]?.url : undefined)
    return known === undefined ? 'The signaling server' : `The signaling server ${new URL(known).host}`
  }
}
