import { editIn, type Mutant } from './mutant.ts'

const edit = (find: string, replace: string): Mutant['edits'][number] => ({ file: 'src/zab/relay.ts', find, replace })
const inMesh = editIn('src/mesh')

/** Mutants of what a follower does for the observers below it, and of how these find it. */
export const RELAY_MUTANTS: readonly Mutant[] = [
  {
    name: 'relay-informs-before-commit',
    why: 'a relay sends its observers entries that are only proposed',
    harness: 'walk',
    budget: 20_000,
    edits: [
      edit('relayInform(peer, role, peer.delivered, orders)', 'relayInform(peer, role, peer.durable.zxid, orders)'),
    ],
  },
  {
    name: 'relay-syncs-what-is-not-committed',
    why: 'a relay synchronizes an observer with its whole log, proposals included',
    harness: 'walk',
    budget: 20_000,
    edits: [
      edit('const { history, delivered } = peer', 'const { history } = peer\n  const delivered = peer.durable.zxid'),
    ],
  },
  {
    name: 'relay-answers-old-attempts',
    why: 'a relay sends the answer to a sync to another attempt than the one that asked',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-stale-attempt',
    edits: [
      edit('learner === undefined || learner.nonce !== asked.nonce', 'learner === undefined'),
      edit('{ ...reply, nonce: asked.nonce, tag: asked.tag }', '{ ...reply, nonce: learner.nonce, tag: asked.tag }'),
    ],
  },
  {
    name: 'relay-frozen-is-waited-for',
    why: 'an observer waits for a frozen relay as for a synchronization, and longer for each further one',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-frozen',
    edits: [editIn('src/zab')('liveness', "return stepDown(peer, 'the relay does not answer', orders)", 'return')],
  },
  {
    name: 'observers-lead-in-turn',
    why: 'after a long time without a leader one observer after the other wins, and no voter does',
    harness: 'scenario',
    budget: 1,
    shownBy: 'observers-stand-once',
    edits: [editIn('src/zab')('synchronization', 'peer.servedAt = peer.now write(', 'write(')],
  },
  {
    name: 'relay-mixes-questions',
    why: 'a relay passes a sync on under a tag that its own clients may have, too',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-sync-reads',
    edits: [edit('role.relay.nextTag++', 'role.relay.nextTag--')],
  },
  {
    name: 'relay-without-limit',
    why: 'a relay takes all observers that ask, and sends each write to all of them',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-none-left',
    edits: [edit('relay.learners.size >= (options.relayedMax ?? options.observersMax)', 'relay.learners.size < 0')],
  },
  {
    name: 'relay-limited-as-a-leader',
    why: 'a relay takes no more observers than a leader, so that some of a thousand find no place',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-limit',
    edits: [edit('(options.relayedMax ?? options.observersMax)', 'options.observersMax')],
  },
  {
    name: 'relay-refuses-the-last-resort',
    why: 'a full relay sends away an observer that has found no other place',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-insists',
    edits: [edit('isFull(peer, role) && !info.insists', 'isFull(peer, role)')],
  },
  {
    name: 'relay-far-from-the-leader',
    why: 'an observer takes others however far it is from the leader, so chains can grow long',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-levels',
    edits: [edit('(level > 0 && level < LEVELS_MAX)', 'level > 0')],
  },
  {
    name: 'relay-hides-its-level',
    why: 'an observer that follows a relay takes itself for one that follows the leader',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-levels',
    edits: [edit(', level: relay.level }', ' }')],
  },
  {
    name: 'relay-keeps-its-room-to-itself',
    why: 'an observer does not say that it can be a relay from now on, and those that look for one wait',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-offers-room',
    edits: [edit('if (!relay.offered) offerRoom(peer, role, orders)', '')],
  },
  {
    name: 'relay-forgets-names',
    why: 'a relay below a relay does not pass on which observers the leader has named',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-levels',
    edits: [edit('named.length > 0', 'named.length < 0')],
  },
  {
    name: 'relay-ends-in-silence',
    why: 'a relay that no longer follows does not tell its observers',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-lost',
    edits: [
      edit(
        "mark(orders, 'relay-lost')\n    refuse(learner, reason, orders)",
        "mark(orders, 'relay-lost')\n    void [learner, reason]",
      ),
    ],
  },
  {
    name: 'relay-does-not-wait',
    why: 'a relay removes entries that its observer has and it has not, although the leader may have committed them',
    harness: 'scenario',
    budget: 1,
    shownBy: 'relay-behind',
    edits: [
      edit('if (ofThisEpoch && learner.lastZxid > delivered) return', ''),
      edit("if (plan.mode === 'trunc' && ofThisEpoch)", "if (plan.mode === 'trunc' && peer.now < 0)"),
    ],
  },
  {
    name: 'relay-with-many-links-is-silent',
    why: 'a member with too many links ignores one that dials it, which then waits for 20 s',
    harness: 'test',
    budget: 1,
    shownBy: 'mesh/crowd',
    edits: [inMesh('dialing', "return [...orders, { kind: 'full', to: from }]", 'return orders')],
  },
  {
    name: 'relay-ignores-newcomers',
    why: 'a member that knows as many others as it can ignores one that dials it',
    harness: 'test',
    budget: 1,
    shownBy: 'mesh/crowd',
    edits: [inMesh('dialing', 'wants && other !== null && this.#peers.delete(other)', 'wants && other === undefined')],
  },
  {
    name: 'relay-is-not-asked-for',
    why: 'an observer that finds no place at the members that it knows asks for others only after 10 s',
    harness: 'test',
    budget: 1,
    shownBy: 'mesh/crowd',
    edits: [
      inMesh(
        'dialing',
        'this.#announcesNow = this.#foundNoPlace(needed) &&',
        'this.#announcesNow = needed.size < 0 &&',
      ),
    ],
  },
  {
    name: 'relay-without-room-is-counted',
    why: 'an observer looks for another relay only after 400 ms for each full one that it has a link to',
    harness: 'test',
    budget: 1,
    shownBy: 'mesh/partners',
    edits: [inMesh('partners', 'Math.max(first - chosen.size, linked)', '(first - chosen.size)')],
  },
]
