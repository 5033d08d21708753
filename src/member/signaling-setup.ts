import { toHex, utf8 } from '../base/bytes.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import type { OpenConnection } from '../mesh/connection.ts'
import type { Introductions } from '../signaling/introductions.ts'
import type { SecretKeys } from '../signaling/secret-keys.ts'
import { SecretMismatchDetector } from '../signaling/secret-mismatch.ts'
import type { SignalServers } from '../signaling/signal-servers.ts'
import type { MemberSignaling, Signaling } from '../signaling/signaling.ts'
import type { MemberConnections } from './links/member-connections.ts'
import type { PageVote } from './server-log/page-vote.ts'
import type { LogReplicator, RecordedReplica } from './server-log/replicator.ts'

type Rest<All extends readonly unknown[]> = All extends readonly [unknown, ...infer R] ? R : never

export type SignalingNotice = 'BadPeer' | 'LinkFailed' | 'SecretChanged'

/** All by which a member finds the others of its ensemble. */
export interface SignalingSetup {
  /** The ensemble's name. */
  readonly name: string
  /** Where members send their signals. */
  readonly topic: string
  /** Null: there is no secret. */
  readonly key: SecretKeys | null
  /** Null: there are none. */
  readonly servers: SignalServers | null
  /** Their addresses, as they were given. */
  readonly urls: readonly string[]
  /** True if members can be in other browsers. */
  readonly acrossBrowsers: boolean
  /**
   * The part of `signaling` that runs over links; null where there is no secret and all members are
   * in this browser.
   */
  readonly introductions: Introductions | null
  /** For one identity at a time: join it anew for the next. */
  readonly signaling: MemberSignaling
  /** Where members that were given different secrets notice each other. */
  readonly mismatchTopic: string
  /** Makes a way to all that know the ensemble's name, for one topic. */
  readonly openMedium: () => Signaling
  /**
   * Makes connections to members through signaling servers, too, where `webRtc` finds no path or is
   * null. Left out where there are no servers.
   */
  readonly connections?: (webRtc: OpenConnection | null) => MemberConnections
  /**
   * Has signaling servers keep the log of this ensemble. Left out where there is no secret, or no
   * server.
   */
  readonly replicator?: (ensemble: EnsembleId, replica: RecordedReplica) => LogReplicator
  /** What a page needs to use the vote of a signaling server. Left out where `keeping` is. */
  readonly vote?: (...of: Rest<ConstructorParameters<typeof PageVote>>) => PageVote
  /**
   * The ensemble of this name and secret whose log a server keeps, or null. Rejects if the server
   * or the log cannot be read. Left out where `keeping` is.
   */
  readonly storedEnsemble?: () => Promise<EnsembleId | null>
  /** Has `storedEnsemble` found one? Then the secret is right, whichever one others use. */
  readonly isSecretProven?: () => boolean
  /** Closes all connections to signaling servers. */
  end(): void
}

/**
 * `mismatch`: called for each knock of a process that uses the same name with another secret, or
 * without one.
 */
export const detectMismatch = (setup: SignalingSetup, self: ReplicaId, mismatch: () => void): SecretMismatchDetector =>
  new SecretMismatchDetector(
    {
      signaling: setup.openMedium(),
      topic: setup.mismatchTopic,
      self,
      tag: setup.key?.tag ?? null,
      now: () => performance.now(),
    },
    mismatch,
  )

/**
 * By what signaling servers remember that an ensemble was founded: 32 hexadecimal digits, from
 * which they learn nothing of its id.
 */
export const bootstrapMark = async (topic: string, ensemble: EnsembleId): Promise<string> =>
  toHex(await digestOf(`tabkeeper founded\n${topic}\n${ensemble}`))

/**
 * By what a signaling server tells this browser from others of the ensemble: eight bytes, from
 * which it learns nothing else. `browser`: its random id.
 */
export const browserMark = async (topic: string, browser: string): Promise<Uint8Array> =>
  (await digestOf(`tabkeeper browser\n${topic}\n${browser}`)).subarray(0, 8)

/**
 * Where members with different secrets notice each other: all that know the ensemble's name can
 * find it.
 */
export const mismatchTopic = async (name: string): Promise<string> => toHex(await digestOf(`tabkeeper lobby\n${name}`))

/**
 * The route of the ensemble with this name: 32 hexadecimal digits, which pages add to the address
 * of each connection to a signaling server as `?route=`. It is no topic, because addresses are
 * written to logs, and guests know it.
 */
export const routeOf = async (name: string): Promise<string> => toHex(await digestOf(`tabkeeper route\n${name}`))

const digestOf = async (text: string): Promise<Uint8Array> =>
  new Uint8Array(await crypto.subtle.digest('SHA-256', utf8(text))).subarray(0, 16)
