import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import { isWitness } from '../../base/witness-id.ts'
import type { Started } from '../../replica/service/service-api.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import { expectOthers, expectsOthers } from './expected-devices.ts'
import type { PageVoter } from './replicator.ts'
import type { VotingReplica } from './server-vote.ts'

const LOST =
  'has lost what it kept, and with it the only vote: nothing can be written. Go on by `recover` on the device that has the newest data.'

/** Why a server keeps nothing more. */
const REFUSED = {
  full: 'has no more room for this ensemble, and keeps nothing new',
  failed: 'cannot write to its disk, and keeps nothing new',
} as const

type Notice =
  | { readonly code: 'NoQuorum' | 'NotKept'; readonly message: string }
  | { readonly code: 'Over'; readonly ends: 'NotKept'; readonly message: string }

/** What a page knows of the vote that a signaling server keeps for its ensemble. */
export class PageVote {
  readonly #servers: Pick<SignalServers, 'status' | 'keepers'>
  readonly #ensemble: EnsembleId
  /** See RecordedReplica. */
  readonly vote: PageVoter
  #refused: keyof typeof REFUSED | null = null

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
    let isLost = false
    this.vote = {
      browser,
      mayMove: () => keepVote !== true && expectsOthers(ensemble),
      expectOthers: () => expectOthers(ensemble),
      lost: () => {
        if (!isLost) notice({ code: 'NoQuorum', message: `${this.#name} ${LOST}` })
        isLost = true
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
      runWitness,
      nextWrite,
      witnessHeard,
      endWitness,
    }
  }

  /** The message of a notice. If this page waits for the server's vote, it says so by its name. */
  named(code: string, message: string, peer?: ReplicaId): string {
    if (code !== 'NoQuorum' || peer === undefined || !this.#isServer(peer)) return message
    const why =
      this.#refused === 'failed'
        ? 'cannot write to its disk. Writes go on when it can'
        : this.#servers.keepers.length > 0
          ? 'another page writes with it, which this one does not reach'
          : 'this page does not reach it. Writes go on when it does'
    return `${this.#name} has the only vote, and ${why}. Until then this page only reads.`
  }

  /** The server's name, under the id of its voter. */
  names(voters: readonly ReplicaId[]): Readonly<Record<ReplicaId, string>> {
    const name = this.#name.replace(/^T/, 't')
    return Object.fromEntries(voters.filter((id) => this.#isServer(id)).map((id) => [id, name]))
  }

  #isServer(replica: ReplicaId): boolean {
    return isWitness(this.#ensemble, replica)
  }

  /** Without the rest of the address, which may hold a token. */
  get #name(): string {
    const { keepers, status } = this.#servers
    const known = keepers[0] ?? (status.length === 1 ? status[0]?.url : undefined)
    return known === undefined ? 'The signaling server' : `The signaling server ${new URL(known).host}`
  }
}
