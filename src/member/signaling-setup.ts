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

/**
 * Everything that a member needs to find the other members of its ensemble and to exchange signals
 * with them, the small messages that set up connections. For an ensemble with a secret or with
 * signaling servers, network-signaling.ts builds it.
 */
export interface SignalingSetup {
  /** The ensemble's name. */
  readonly name: string
  /** The publish/subscribe topic on which members exchange signals. */
  readonly topic: string
  /** The keys derived from the secret, or null without a secret. */
  readonly key: SecretKeys | null
  /** The connections to the signaling servers, or null without any. */
  readonly servers: SignalServers | null
  /** The addresses of the signaling servers, as the application passed them. */
  readonly urls: readonly string[]
  /** True if members can be in other browsers. */
  readonly acrossBrowsers: boolean
  /**
   * The transport within `signaling` that forwards signals over existing links. Null if there is no
   * secret and all members are in this browser.
   */
  readonly introductions: Introductions | null
  /**
   * All transports combined. It serves one replica id at a time, so `join` must be called again
   * when the id changes.
   */
  readonly signaling: MemberSignaling
  /** The topic on which members with different secrets detect each other. */
  readonly mismatchTopic: string
  /**
   * Creates an unencrypted transport for one topic. It reaches everyone who knows the ensemble's
   * name, whatever their secret.
   */
  readonly openMedium: () => Signaling
  /**
   * Wraps `webRtc` with a fallback: connections are relayed through a signaling server if WebRTC
   * finds no path or is null. Omitted without signaling servers.
   */
  readonly connections?: (webRtc: OpenConnection | null) => MemberConnections
  /**
   * Creates the replicator that copies the ensemble's log to the signaling servers. Omitted without
   * a secret or without signaling servers.
   */
  readonly replicator?: (ensemble: EnsembleId, replica: RecordedReplica) => LogReplicator
  /**
   * Creates the PageVote, through which the log at a signaling server can count as a voter. Omitted
   * without a secret or without signaling servers.
   */
  readonly vote?: (...of: Rest<ConstructorParameters<typeof PageVote>>) => PageVote
  /**
   * Returns the id of the ensemble with this name and secret whose log a signaling server stores,
   * or null. Rejects if the server or the log cannot be read. Omitted without a secret or without
   * signaling servers.
   */
  readonly storedEnsemble?: () => Promise<EnsembleId | null>
  /** True once `storedEnsemble` has found a log, which proves that this secret is correct. */
  readonly isSecretProven?: () => boolean
  /** Closes all connections to signaling servers. */
  end(): void
}

/**
 * Creates a detector that calls `mismatch` for each probe (`Knock`) from a process that uses the
 * same name with another secret, or without one.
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
 * Returns the hash by which signaling servers remember that an ensemble was created: 32 hexadecimal
 * digits that do not reveal its id.
 */
export const bootstrapMark = async (topic: string, ensemble: EnsembleId): Promise<string> =>
  toHex(await digestOf(`tabkeeper founded\n${topic}\n${ensemble}`))

/**
 * Returns the hash by which a signaling server distinguishes this browser from the ensemble's other
 * browsers: eight bytes that reveal nothing else. `browser` is the browser's random id.
 */
export const browserMark = async (topic: string, browser: string): Promise<Uint8Array> =>
  (await digestOf(`tabkeeper browser\n${topic}\n${browser}`)).subarray(0, 8)

/**
 * Returns the topic on which members with different secrets detect each other. It depends only on
 * the ensemble's name.
 */
export const mismatchTopic = async (name: string): Promise<string> => toHex(await digestOf(`tabkeeper lobby\n${name}`))

/**
 * Returns the route of the ensemble with this name: a hash of the name, as 32 hexadecimal digits.
 *
 * Pages add it as `?route=` to the URL of every connection to a signaling server, so that the
 * server can authorize and partition connections by ensemble. The route is not secret: URLs end up
 * in logs, and guests know it. It therefore differs from the topic on which members exchange
 * signals.
 */
export const routeOf = async (name: string): Promise<string> => toHex(await digestOf(`tabkeeper route\n${name}`))

const digestOf = async (text: string): Promise<Uint8Array> =>
  new Uint8Array(await crypto.subtle.digest('SHA-256', utf8(text))).subarray(0, 16)
