import type { ReplicaId } from '../../src/base/ids.ts'
import type { Message } from '../../src/zab/messages.ts'
import type { FaultInjector, Scene } from './fault-injector.ts'
import type { Node } from './node.ts'
import type { Random } from './random.ts'

/**
 * The messages at which faults wait: the protocol is most delicate between two messages, and around
 * a write.
 */
const MESSAGES = [
  'followerInfo',
  'leaderInfo',
  'ackEpoch',
  'sync',
  'snapshotChunk',
  'newLeader',
  'ackNewLeader',
  'upToDate',
  'candidate',
  'proposal',
  'ack',
  'commit',
  'inform',
  'syncReply',
  'handOver',
  'notification',
] as const satisfies readonly Message['kind'][]

type Place = { readonly kind: 'send'; readonly message: Message['kind'] } | { readonly kind: 'issue' | 'stored' }

interface TriggeredFault {
  readonly place: Place
  /** How many matching moments pass before the fault happens. */
  passes: number
  readonly random: Random
}

/**
 * Faults that wait until the protocol reaches a certain point: the next message of a kind, or a
 * write that is issued or done.
 */
export class TriggeredFaults {
  readonly #injector: FaultInjector
  readonly #scene: Scene
  readonly #count: (mark: string) => void
  #armed: TriggeredFault[] = []
  #isOver = false
  /** The observers that crash just before or after the write that promotes them. */
  readonly #promoted = new Map<Node, 'issue' | 'stored'>()

  constructor(injector: FaultInjector, scene: Scene, count: (mark: string) => void) {
    this.#count = count
    this.#injector = injector
    this.#scene = scene
  }

  arm(random: Random): void {
    const place: Place = random.is(0.7)
      ? { kind: 'send', message: random.pick(MESSAGES) }
      : { kind: random.pick(['issue', 'stored'] as const) }
    this.#armed.push({ place, passes: random.pick([0, 0, 1, 3, 10]), random })
  }

  disarm(): void {
    this.#isOver = true
    this.#armed = []
    this.#promoted.clear()
  }

  /**
   * Called before a replica sends. Returns false if a fault has ended the replica, so that nothing
   * is sent.
   */
  onSend(from: ReplicaId, to: ReplicaId, messages: readonly Message[]): boolean {
    if (this.#isOver) return true
    if (messages.some(({ kind }) => kind === 'candidate')) this.#onPromotion(this.#scene.nodes[to - 1])
    if (this.#armed.length === 0) return true
    const struck = this.#due((place) => place.kind === 'send' && messages.some(({ kind }) => kind === place.message))
    if (struck === null) return true
    const [sender, receiver] = [this.#scene.nodes[from - 1], this.#scene.nodes[to - 1]]
    if (sender === undefined || receiver === undefined) return true
    const { random, place } = struck
    const fault = random.pick(['crash sender', 'crash sender', 'crash receiver', 'freeze', 'cut', 'reset'] as const)
    this.#scene.say(`ambush at ${place.kind === 'send' ? place.message : ''} ${from}→${to}: ${fault}`)
    if (fault === 'crash sender') {
      const unsent = random.is(0.5)
      if (unsent) this.#injector.crash(sender, random)
      else this.#soon(sender, () => this.#injector.crash(sender, random))
      return !unsent
    }
    if (fault === 'crash receiver') this.#injector.crash(receiver, random)
    else if (fault === 'freeze') this.#injector.freeze(random.is(0.5) ? sender : receiver, random)
    else if (fault === 'reset') this.#injector.reset(sender, receiver, random)
    else {
      const ways = random.is(0.5) ? [[from, to] as const] : [[from, to] as const, [to, from] as const]
      this.#injector.cut(ways, 100 + random.exp(2500), random)
    }
    return true
  }

  /** An observer's journal is not flushed, so a power cut is most dangerous as it becomes a voter. */
  #onPromotion(node: Node | undefined): void {
    if (node === undefined || node.options.disk.journal === 0) return
    const random = this.#scene.world.random('journal')
    if (random.is(0.5)) this.#promoted.set(node, random.pick(['issue', 'stored'] as const))
  }

  onWrite(node: Node, kind: 'issue' | 'stored'): void {
    const role = this.#promoted.get(node) === kind ? node.replica?.peer.role : undefined
    if (role?.kind === 'following' && role.mode === 'follower') {
      this.#promoted.delete(node)
      this.#count(kind === 'issue' ? 'crash-before-promotion' : 'crash-after-promotion')
      this.#scene.say(`ambush at ${kind} of the promotion of ${node.id}: crash`)
      this.#soon(node, () => this.#injector.crash(node, this.#scene.world.random('journal')))
    }
    if (this.#armed.length === 0) return
    const struck = this.#due((place) => place.kind === kind)
    if (struck === null) return
    const { random } = struck
    const fault = random.pick(['crash', 'crash', 'freeze'] as const)
    this.#scene.say(`ambush at ${kind} ${node.id}: ${fault}`)
    if (fault === 'freeze') this.#injector.freeze(node, random)
    else this.#soon(node, () => this.#injector.crash(node, random))
  }

  /** Runs `what` at the end of the present turn, unless the replica has ended by then. */
  #soon(node: Node, what: () => void): void {
    const { boot } = node
    queueMicrotask(() => {
      if (node.boot === boot) what()
    })
  }

  #due(is: (place: Place) => boolean): TriggeredFault | null {
    const at = this.#armed.findIndex(({ place }) => is(place))
    const due = this.#armed[at]
    if (due === undefined || due.passes-- > 0) return null
    this.#armed.splice(at, 1)
    return due
  }
}
