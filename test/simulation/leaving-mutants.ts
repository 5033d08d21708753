import { editIn, type Mutant } from './mutant.ts'

const edit = editIn('src/zab')

/**
 * Mutants of the rules by which the only vote passes on when its page is closed: one for each rule.
 */
export const LEAVING_MUTANTS: readonly Mutant[] = [
  {
    name: 'leaving-right-from-the-log',
    why: 'after a restart, the only voter goes on alone although it has left a change open, and its heir may have taken over',
    harness: 'scenario',
    budget: 1,
    shownBy: 'note-removed-before-the-goodbye',
    edits: [
      edit(
        'open-change',
        '|| note?.zxid !== zxid || note.acceptedEpoch !== acceptedEpoch',
        '|| zxid < 0 || note?.id === self',
      ),
    ],
  },
  {
    name: 'leaving-right-outlives-following',
    why: 'a replica that has followed its heir, which may have completed the change, decides alone again afterwards',
    harness: 'scenario',
    budget: 1,
    shownBy: 'follows-its-heir',
    edits: [edit('roles', 'peer.openChange = null', '')],
  },
  {
    name: 'leaving-goodbye-before-durable',
    why: 'the goodbye leaves before the open change is on the disk, so after a power cut there are two only voters',
    harness: 'zab',
    budget: 2000,
    edits: [
      edit('leaving', ' || durable.zxid < openChange.zxid || role.preparing', ' || durable.zxid < 0 || role.preparing'),
    ],
  },
  {
    name: 'leaving-goes-on-after-its-goodbye',
    why: 'a replica decides alone after it has given its vote away',
    harness: 'zab',
    budget: 2000,
    edits: [
      edit(
        'leaving',
        'encodeConfig({ ...openChange.previousConfig, voters: [to.id] }), orders)',
        'encodeConfig({ ...openChange.previousConfig, voters: [to.id] }), orders)\n  peer.openChange = { zxid: configZxid(peer.history), previousConfig: openChange.previousConfig }',
      ),
    ],
  },
  {
    name: 'leaving-goodbye-overtakes',
    why: 'the heir gets the goodbye without the writes that were acknowledged before it',
    harness: 'zab',
    budget: 2000,
    edits: [
      edit(
        'broadcast',
        "if (learner.mode !== 'follower' ||",
        "if ((peer.openChange !== null && entries.every((one) => one.kind === 'txn')) || learner.mode !== 'follower' ||",
      ),
      // The rule that a log has no gaps would also catch this, so it is removed too.
      edit('history', "if (!follows(previous, entry.zxid)) return 'a gap'", 'void follows'),
      edit('history', '!follows(last, entry.zxid)', 'entry.zxid < 0'),
    ],
  },
  {
    name: 'leaving-silence-is-a-goodbye',
    why: 'the heir leads alone when it hears nothing, and so may the page on the other side of a cut',
    harness: 'zab',
    budget: 2000,
    edits: [
      edit(
        'quorum',
        '= ({ history, openChange }: Readonly<Peer>)',
        '= ({ history, openChange, options }: Readonly<Peer>)',
      ),
      edit(
        'quorum',
        '? openChange.previousConfig : configOf(history)',
        '? openChange.previousConfig : configOf(history)?.oldVoters?.length === 1 && configOf(history)?.voters.length === 1 && configOf(history)?.voters[0] === options.id ? { ...(configOf(history) as Config), oldVoters: null } : configOf(history)',
      ),
    ],
  },
  {
    name: 'leaving-goodbye-of-an-earlier-attempt',
    why: 'a replica accepts a goodbye that was meant for an earlier attempt',
    harness: 'test',
    budget: 1,
    shownBy: 'zab/refusals',
    edits: [edit('step', ' || role.nonce !== message.nonce', '')],
  },
  {
    name: 'leaving-goodbye-to-an-earlier-heir',
    why: 'the goodbye goes to an earlier heir, while the present one and the returning page may elect each other',
    harness: 'zab',
    budget: 2000,
    edits: [
      edit(
        'leaving',
        'const named = role.learners.get(configOf(history)?.voters[0] as ReplicaId)',
        'const named = role.learners.get((history.configs.findLast(({ config }, at) => config.oldVoters !== null && at < history.configs.length - 1) ?? history.configs.at(-1))?.config.voters[0] as ReplicaId)',
      ),
    ],
  },
  {
    name: 'leaving-link-closed-early',
    why: 'the heir closes the link to a closed page before its goodbye has arrived',
    harness: 'scenario',
    budget: 1,
    shownBy: 'goodbye-heard-out',
    edits: [edit('liveness', 'state !== undefined && !awaitGoodbye(peer, id, how, orders)', 'state !== undefined')],
  },
  {
    name: 'leaving-without-what-gathered',
    why: 'a leader that hands over or closes does not propose the requests that gathered while its disk was writing',
    harness: 'scenario',
    budget: 1,
    shownBy: 'handover-takes-what-gathered',
    edits: [edit('broadcast', ' && role.handingOver === null && !peer.closing', '')],
  },
  {
    name: 'leaving-heir-cut-back',
    why: 'an heir removes what it has acknowledged, because of a record that may be lost itself',
    harness: 'scenario',
    budget: 1,
    shownBy: 'heir-keeps-what-it-acknowledged',
    edits: [edit('discovery', "mayVote(peer, from) ? 'follower'", "voter ? 'follower'")],
  },
  {
    name: 'record-amid-a-request',
    why: 'a configuration record is proposed between the zxid of a request and its txn',
    harness: 'scenario',
    budget: 1,
    shownBy: 'diverged-leads-on-amid-a-change',
    edits: [edit('autopilot', 'if (config === null || role.preparing !== null) return', 'if (config === null) return')],
  },
  {
    name: 'leaving-change-never-taken-back',
    why: 'a change stays open to an heir that has left, so the page with the only vote waits for that heir after a reload',
    harness: 'test',
    budget: 1,
    shownBy: 'replica/left-pages',
    edits: [edit('leaving', 'if (peer.openChange === null) return', 'if (peer.now >= 0) return')],
  },
  {
    name: 'leaving-browser-has-the-majority',
    why: 'the tabs of one browser get a majority although another browser is there, and may all be closed at once',
    harness: 'test',
    budget: 1,
    shownBy: 'zab/decide-voters',
    edits: [edit('autopilot', 'if (tabs.size <= 1) return [odd, odd]', 'if (tabs.size >= 0) return [odd, odd]')],
  },
  {
    name: 'leaving-note-outlives-the-goodbye',
    why: 'a hidden page says goodbye while its disk still says that it has said none',
    harness: 'scenario',
    budget: 1,
    shownBy: 'note-removed-before-the-goodbye',
    edits: [edit('leaving', 'if (openChange.noted) writeNote(', 'if (peer.now < 0) writeNote(')],
  },
  {
    name: 'leaving-note-of-an-earlier-epoch',
    why: 'a page decides alone by its note, although it has promised to follow its heir since',
    harness: 'test',
    budget: 1,
    shownBy: 'zab/open-change',
    edits: [edit('open-change', ' || note.acceptedEpoch !== acceptedEpoch', '')],
  },
  {
    name: 'leaving-change-left-open-at-the-end',
    why: 'a page that is closed right after its heir leaves the change open, and cannot open alone',
    harness: 'scenario',
    budget: 1,
    shownBy: 'closes-right-after-its-heir',
    edits: [edit('handover', 'if (closes && prepareGoodbye(peer, role, orders)) return', '')],
  },
  {
    name: 'leaving-newcomer-hears-no-goodbye',
    why: 'a page that has just joined closes the link to the closed one before it hears that it gets the vote',
    harness: 'scenario',
    budget: 1,
    shownBy: 'closes-before-a-sibling-is-ready',
    edits: [edit('leaving', '(oldVoters === null || voters[0] === options.id)', 'voters[0] === options.id')],
  },
  {
    name: 'leaving-only-to-members',
    why: 'a page that is closed while another one joins it cannot give that one its vote',
    harness: 'scenario',
    budget: 1,
    shownBy: 'closes-while-another-joins',
    edits: [edit('leaving', "(named.stage === 'active' || isAlmostCaughtUp(peer, named))", "named.stage === 'active'")],
  },
  {
    name: 'leaving-to-a-page-without-the-data',
    why: 'a closed page gives the only vote to one that has just begun to load the data, and neither can open it alone',
    harness: 'scenario',
    budget: 1,
    shownBy: 'closes-while-another-joins',
    edits: [edit('leaving', 'return bytes <= LACKS_MAX', 'return bytes >= 0')],
  },
  {
    name: 'leaving-before-it-leads',
    why: 'the page with the only vote gives up the lead when it is closed during its election, and no page gets the vote',
    harness: 'scenario',
    budget: 1,
    shownBy: 'closes-before-it-leads',
    edits: [
      edit('handover', 'if (closes && config !== null && votesAlone(', 'if (!closes && config !== null && votesAlone('),
    ],
  },
  {
    name: 'leaving-waits-for-a-leaving-voter',
    why: 'a leader waits for a new voter that is closed, until it is the last one that is left',
    harness: 'scenario',
    budget: 1,
    shownBy: 'closes-with-a-new-voter',
    edits: [edit('autopilot', '(peer.closing || peer.links.has(id) || !voters.includes(id))', 'peer.closing')],
  },
  {
    name: 'leaving-one-of-three-waits',
    why: 'the leader of three that is closed waits until its heir has acknowledged the vote, and the heir cannot lead meanwhile',
    harness: 'scenario',
    budget: 1,
    shownBy: 'three-close-in-turn',
    edits: [edit('autopilot', "if (hurries) stepDown(peer, 'voted out', orders)", 'void hurries')],
  },
  {
    name: 'leaving-unheard-while-looking',
    why: 'a page that looks for a leader closes the link to a voter that is about to lead and to give its vote away',
    harness: 'scenario',
    budget: 1,
    shownBy: 'three-close-in-turn',
    edits: [
      edit(
        'leaving',
        'else if (!isVoter(config, id) || ',
        "else if (!isVoter(config, id) || role.kind === 'looking' || ",
      ),
    ],
  },
  {
    name: 'leaving-unheard-while-joining',
    why: 'a joining page closes the link on which the only vote is on its way to it',
    harness: 'scenario',
    budget: 1,
    shownBy: 'joiner-hears-the-goodbye',
    edits: [edit('leaving', "role.phase === 'broadcast' && !isVoter(config, id)", '!isVoter(config, id)')],
  },
  {
    name: 'leaving-waits-without-a-word',
    why: 'a page that comes back alone is not told for whom it waits',
    harness: 'visits',
    budget: 100,
    edits: [
      edit('no-quorum', 'if (config === null || hasQuorum(config, isHere)) return', 'if (config !== null) return'),
    ],
  },
]
