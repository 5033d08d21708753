import { Introductions } from '../signaling/introductions.ts'
import { PlainSignaling } from '../signaling/plain-signaling.ts'
import { SealedSignaling } from '../signaling/sealed-signaling.ts'
import { deriveSecretKeys, type SecretKeys } from '../signaling/secret-keys.ts'
import type { ConnectionParts } from '../signaling/server-connection.ts'
import { SeveralSignalings } from '../signaling/several.ts'
import { SignalServers } from '../signaling/signal-servers.ts'
import type { MemberSignaling, Signaling } from '../signaling/signaling.ts'
import { MemberConnections } from './links/member-connections.ts'
import { PageVote } from './server-log/page-vote.ts'
import { LogReplicator } from './server-log/replicator.ts'
import { mismatchTopic, type SignalingSetup } from './signaling-setup.ts'

/** The ways to all processes that know an ensemble's name. */
export interface MediaOptions {
  /** `ws:` or `wss:` addresses of signaling servers. */
  readonly urls: readonly string[]
  readonly connect: ConnectionParts['connect']
  /** Makes a way to the pages of this browser. Left out where there is no browser. */
  readonly openLocal?: () => Signaling
  /** A signaling server has no place for this process: `message` says which, and why. */
  readonly refused?: (message: string) => void
}

export interface NetworkSignalingOptions extends MediaOptions {
  /** The ensemble's name. */
  readonly name: string
  /** Null: every process that reaches the signaling may be a member. */
  readonly secret: string | Uint8Array | null
  /** An application's own way to members. */
  readonly own?: Signaling
  readonly notice: (code: 'BadPeer' | 'LinkFailed', message: string) => void
}

/** The setup of an ensemble with a secret. */
export interface SecretSetup extends SignalingSetup {
  readonly key: SecretKeys
}

/**
 * Sets up the signaling of an ensemble that has a secret, or that may have members in more than one
 * browser. Deriving the keys of a password takes some tenths of a second.
 */
export async function setUpNetworkSignaling(
  options: NetworkSignalingOptions & { readonly secret: string | Uint8Array },
): Promise<SecretSetup>
export async function setUpNetworkSignaling(options: NetworkSignalingOptions): Promise<SignalingSetup>
export async function setUpNetworkSignaling(options: NetworkSignalingOptions): Promise<SignalingSetup> {
  const { name, secret, urls, own, notice } = options
  const key = secret === null ? null : await deriveSecretKeys(secret, name, crypto.subtle)
  const topicOfMismatches = await mismatchTopic(name)
  const { servers, openMedia } = connectMedia({
    ...options,
    refused: (message) => notice('LinkFailed', message),
  })
  const introductions = new Introductions()
  const medium = new SeveralSignalings([...openMedia(), ...(own === undefined ? [] : [own]), introductions])
  let warned = false
  const forged = (): void => {
    if (!warned) notice('BadPeer', `A process without the secret sends signals to the members of "${name}".`)
    warned = true
  }
  return {
    name,
    topic: key?.topic ?? name,
    key,
    servers,
    urls,
    acrossBrowsers: own !== undefined || servers !== null,
    introductions,
    signaling: sealedBy(key, medium, forged),
    mismatchTopic: topicOfMismatches,
    openMedium: () => new SeveralSignalings(openMedia()),
    ...(servers === null ? {} : { connections: (webRtc) => new MemberConnections(servers, webRtc, now) }),
    ...(servers === null || key === null
      ? {}
      : {
          vote: (...page) => new PageVote(servers, ...page),
          replicator: (ensemble, replica) => new LogReplicator({ servers, key, ensemble, replica, now }),
          storedEnsemble: async () => {
            // On a slow network the server has not answered yet whether it keeps logs.
            if (servers.greeting) await new Promise((resolve) => setTimeout(resolve, servers.roundTrip))
            const [url] = servers.keepers
            if (url === undefined) return null
            const { storedEnsemble } = await import('./server-log/server-log-chunk.ts')
            const over = AbortSignal.timeout(Math.ceil(ANSWER_WITHIN + ANSWER_ROUND_TRIPS * servers.roundTrip))
            return storedEnsemble({ socket: servers.socket(url), key: key.log, topic: key.topic, ensemble: null, over })
          },
        }),
    end: () => servers?.end(),
  }
}

const now = (): number => performance.now()
/** How long a server has to say which ensemble it keeps, in milliseconds and round trips. */
const ANSWER_WITHIN = 5000
const ANSWER_ROUND_TRIPS = 8

/** Connects to the servers. `openMedia` makes one more way over each medium, for one topic. */
export function connectMedia({ urls, connect, openLocal, refused }: MediaOptions): {
  readonly servers: SignalServers | null
  readonly openMedia: () => Signaling[]
} {
  const after: ConnectionParts['after'] = (ms, then) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  }
  const parts: ConnectionParts = { connect, after, random: () => Math.random() }
  const tell = (url: string, reason: string): void => {
    // The rest of the URL may hold a token.
    const { protocol, host, pathname } = new URL(url)
    refused?.(`The signaling server ${protocol}//${host}${pathname} refuses this page, and is asked again: ${reason}.`)
  }
  const servers = urls.length === 0 ? null : new SignalServers(urls, parts, tell)
  const openMedia = (): Signaling[] => [
    ...(openLocal === undefined ? [] : [openLocal()]),
    ...(servers === null ? [] : [servers.signaling()]),
  ]
  return { servers, openMedia }
}

/** `forged`: called for each signal that was not sealed with the secret. */
export const sealedBy = (key: SecretKeys | null, medium: Signaling, forged: () => void): MemberSignaling =>
  key === null
    ? new PlainSignaling(medium)
    : new SealedSignaling(
        medium,
        { key: key.signals, subtle: crypto.subtle, random: (into) => crypto.getRandomValues(into) },
        forged,
      )
