import type { EnsembleId, LinkId, ReplicaId } from '../base/ids.ts'
import type { Further } from '../base/link.ts'
import type { PeerAbout } from '../zab/facts.ts'
import type { Message } from '../zab/messages.ts'
import type { ByteChannel } from './byte-channel.ts'
import type { Introduction } from './introduction.ts'

/**
 * What each side says of itself in the handshake. If the two hellos do not fit, the link is
 * refused, and both sides learn the reason. It also says which further channels the side has.
 */
export interface Hello extends Further<boolean> {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  readonly incarnation: number
  /**
   * The lowest and the highest version of the peer protocol that this build speaks. If two peers
   * have none in common, their link is refused with `UpdateNeeded`.
   */
  readonly versionMin: number
  readonly versionMax: number
  /** The highest log format that this build knows. */
  readonly format: number
  /**
   * Replicas with the same value may fail at once. For pages it is the random id of the browser
   * profile.
   */
  readonly browser: string
  /** The build's name, for people. */
  readonly build: string
  /** This replica runs in the worker of another tab, because its own tab is dead. */
  readonly adopted?: boolean
  /** Streams can be sent to it over a channel of their own. */
  readonly bulk?: boolean
  /** It reports how many bytes it has taken from each channel: see FlowControl. */
  readonly flowControl?: boolean
  /** It runs on a server, not in a page. */
  readonly lasting?: boolean
  /** Its page runs on a phone, where the system stops pages to save power. */
  readonly phone?: boolean
}

/**
 * A link after its handshake. It carries whole messages in order. A message that cannot be decoded
 * closes the link (`bad` in `onclose`).
 */
export interface PeerLink {
  readonly id: LinkId
  readonly peer: ReplicaId
  readonly about: PeerAbout
  readonly bufferedBytes: number
  /** How many messages were sent, and how many received. */
  readonly sent: number
  readonly received: number
  /**
   * Messages of one call share frames. Never blocks and never throws. If more than
   * LIMITS.linkQueueBytesMax wait, the link closes.
   */
  send(messages: readonly Message[]): void
  /**
   * Sends messages that are read from the iterator one by one, as the link can take them. If the
   * link closes before, the iterator is ended by its `return`. What is sent later waits for the end
   * of the stream; only heartbeats and introductions do not.
   */
  sendStream(messages: Iterable<Message>): void
  close(reason: string): void
  onmessages: ((messages: readonly Message[]) => void) | null
  /** Called once. `bad`: the peer broke the protocol. */
  onclose: ((reason: string, bad: boolean) => void) | null
}

/** A link that also carries what members pass on for each other. */
export interface IntroducingLink extends PeerLink {
  /**
   * The further channels that both sides have. The code that uses one sets its listeners. They
   * close with the link.
   */
  readonly further: Further<ByteChannel>
  /** Queues it as `send` does. */
  introduce(introduction: Introduction): void
  /** Introductions are dropped while there is no listener. */
  onintroduction: ((introduction: Introduction) => void) | null
}
