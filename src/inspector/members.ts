// The inspector's view of the *members*, the replicas of the ensemble. A *voter* counts in the
// quorum, and other members only observe. An Inspection is a snapshot of what this page's replica
// knows; its `replica` is 0 if the page is only a client. `h` creates an element.
import type { Inspection, ReplicaId } from '../index.ts'
import { Facts, h, Rows, setText } from './dom.ts'
import { Repeat } from './repeat.ts'
import { Complaint, type Scene, type View } from './scene.ts'
import { plural } from './words.ts'

/** How many members are shown at first, and how many each "Show more" adds. */
const PAGE = 50

interface Member {
  readonly replica: ReplicaId
  readonly name: string
  readonly isOwn: boolean
  readonly leads: boolean
  readonly votes: boolean
  /** A short status, such as `this page` or `away`. Empty if there is nothing to report. */
  readonly where: string
  readonly isAway: boolean
}

/**
 * Returns the members that this page knows: itself, the leader, the voters and its linked peers.
 */
function membersOf(now: Inspection, nameOf: Scene['nameOf']): readonly Member[] {
  const links = new Map(now.links.map((link) => [link.peer, link]))
  const own = now.replica === 0 ? [] : [now.replica]
  const ids = new Set([...own, ...(now.leader === null ? [] : [now.leader]), ...now.voters, ...links.keys()])
  // Only a voter is linked to every other voter, so only a voter can tell that one is away.
  const knowsVoters = now.voters.includes(now.replica)
  return [...ids]
    .map((replica) => {
      const isOwn = replica === now.replica
      const votes = now.voters.includes(replica)
      const link = links.get(replica)
      const isAway = !isOwn && votes && knowsVoters && link?.state !== 'open'
      const where = isOwn ? 'this page' : isAway ? 'away' : describeLink(link)
      return { replica, name: nameOf(replica), isOwn, leads: replica === now.leader, votes, where, isAway }
    })
    .sort((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1))
}

const ROUTES = { local: 'this browser', direct: 'direct', turn: 'through TURN', relayed: 'relayed' } as const

function describeLink(link: Inspection['links'][number] | undefined): string {
  if (link?.state === 'connecting') return 'connecting'
  if (link?.route === undefined) return ''
  return link.roundTrip === undefined ? ROUTES[link.route] : `${ROUTES[link.route]}, ${link.roundTrip} ms`
}

const rank = ({ leads, votes }: Member): number => (leads ? 0 : votes ? 1 : 2)

/** Describes in a sentence or two whether the ensemble can write, and how many voters it needs. */
export function summary(now: Inspection): string {
  if (now.replica === 0) {
    const by = now.server === undefined ? 'No member serves it now.' : `It is served by ${now.server}.`
    return `This page is a client: it runs no replica, and does not know the members. ${by}`
  }
  const count = now.voters.length
  if (count === 0) return 'This page does not know yet which members vote.'
  const majority = Math.floor(count / 2) + 1
  const rule =
    count === 1
      ? 'One member votes, so writes need only that one.'
      : `${count} members vote. Writes need ${majority} of them.`
  if (now.leader === null) return `No member leads now, so nothing can be written. ${rule}`
  // `joint` is true during a reconfiguration, when writes need both the old and the new quorum.
  return now.joint ? `${rule} The voters are being changed: a majority of the former ones counts, too.` : rule
}

/** The Members tab: lists the members, and shows which one leads and which ones vote. */
export class MembersView implements View {
  readonly element: HTMLElement
  readonly #scene: Scene
  readonly #summary = h('p', { class: 'lead' })
  readonly #list = h('ul', { class: 'rows', 'aria-label': 'Members' })
  readonly #more = h('button', { type: 'button', hidden: true, click: () => this.#showMore() })
  /** The details of this page's replica, as a list of labels and values. */
  readonly #facts = new Facts()
  readonly #own: HTMLDetailsElement
  /** The line that shows the error of the last read. */
  readonly #complaint = new Complaint()
  readonly #rows: Rows<Member>
  /**
   * The polling loop. This view's `turn` switches it on or off, and `refresh` makes it poll
   * immediately.
   */
  readonly #repeat = new Repeat(() => this.#complaint.during(() => this.#read()))
  #shown = PAGE

  constructor(scene: Scene) {
    this.#scene = scene
    this.#rows = new Rows<Member>(this.#list, ({ replica }) => String(replica), makeMember)
    this.#own = h('details', { toggle: () => this.refresh() }, h('summary', {}, 'This page'), this.#facts.element)
    this.element = h(
      'div',
      { class: 'view' },
      this.#complaint.element,
      this.#summary,
      this.#list,
      this.#more,
      this.#own,
    )
  }

  turn(on: boolean): void {
    this.#repeat.turn(on)
  }

  refresh(): void {
    this.#repeat.hurry()
  }

  #showMore(): void {
    this.#shown += PAGE
    this.refresh()
  }

  async #read(): Promise<void> {
    const now = await this.#scene.inspect()
    const members = membersOf(now, this.#scene.nameOf)
    setText(this.#summary, summary(now))
    this.#rows.show(members.slice(0, this.#shown))
    const left = members.length - this.#shown
    this.#more.hidden = left <= 0
    setText(this.#more, `Show more (${left} left)`)
    if (this.#own.open) this.#showFacts(now)
  }

  #showFacts(now: Inspection): void {
    const { nameOf } = this.#scene
    const bytes = now.storage.bytes === null ? '' : `, ${plural(now.storage.bytes, 'byte')} on this disk`
    // `marks` are counters of rare events. `incarnation` grows with each start of the replica. A
    // `demoted` replica may not vote until a leader admits it again. `parent` is the replica from
    // which this one receives writes.
    const marks = Object.entries(now.marks).map(([name, count]) => `${name} ${count}`)
    const replica: readonly (readonly [string, string])[] = [
      ['Replica', `${now.replica}, start ${now.incarnation}`],
      ['Role', now.demoted ? `${now.role}, without a vote: its log has lost entries` : now.role],
      ['Follows', now.parent === null ? 'no other member' : nameOf(now.parent)],
      ['Epoch', `accepted ${now.epoch.accepted}, current ${now.epoch.current}`],
      [
        'Zxid',
        Object.entries(now.zxid)
          .map(([name, zxid]) => `${name} ${zxid}`)
          .join(', '),
      ],
      ['Log', `${plural(now.storage.entries, 'change')}${bytes}, ${now.storage.state}`],
      ['Digest', now.tree.digest],
      ['Rare events', marks.join(', ') || 'none'],
    ]
    const session = this.#scene.keeper.sessionId
    this.#facts.show([
      ['Ensemble', `${now.ensemble}${now.ensembleId === '' ? '' : ` (${now.ensembleId})`}`],
      ['Session', session === 0n ? 'none' : `0x${session.toString(16).padStart(16, '0')}`],
      ['All sessions', String(now.sessions.length)],
      ['Tree', `${plural(now.tree.znodes, 'node')}, ${plural(now.tree.dataBytes, 'byte')}`],
      ...(now.replica === 0 ? [] : replica),
    ])
  }
}

function makeMember(): { readonly element: HTMLElement; update(member: Member): void } {
  const name = h('b', { class: 'cut' })
  const where = h('span', { class: 'soft' })
  const leads = h('span', { class: 'tag leads' }, 'leads')
  const votes = h('span', { class: 'tag' })
  const element = h(
    'li',
    { class: 'member' },
    h('i', { class: 'dot' }),
    name,
    where,
    h('span', { class: 'tags' }, leads, votes),
  )
  return {
    element,
    update(member) {
      element.dataset['kind'] = member.isAway ? 'away' : member.leads ? 'leads' : member.votes ? 'votes' : 'observes'
      setText(name, member.name)
      setText(where, member.where)
      leads.hidden = !member.leads
      setText(votes, member.votes ? 'votes' : 'observes')
    },
  }
}
