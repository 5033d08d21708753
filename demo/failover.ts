import { h, setText } from './dom.ts'
import { newestOf } from './log-layout.ts'
import { LogStrip } from './log-strip.ts'
import { letter } from './names.ts'
import { type Candidate, reasonForWin } from './reasons.ts'
import type { Roster } from './roster.ts'
import type { Status } from './status.ts'

const STEPS = ['election', 'epoch', 'catch-up'] as const
/** The number of entries that are drawn of each candidate's log. */
const BALLOT_COLUMNS = 4

type Step = (typeof STEPS)[number]

interface Kill {
  /** The leader's last report. */
  readonly last: Status
  readonly survivors: readonly number[]
  /** The next leader's first report; null until there is one. */
  readonly next: Status | null
}

/**
 * Shows Zab's steps after the leader was killed, from the replicas' reports. They happen too quickly
 * to read, so each one stays on the page until the next kill.
 */
export class Failover {
  readonly #items: readonly HTMLElement[]
  /** What each step says before it happens. */
  readonly #previews: readonly string[]
  readonly #candidates: HTMLElement
  readonly #roster: Roster
  /** The surviving voters that have reported how they entered the election, by their replicas. */
  readonly #ballots = new Map<number, Candidate>()
  #kill: Kill | null = null
  /** The epoch that began after the last kill; null until one has. */
  #epoch: number | null = null

  constructor(list: HTMLElement, candidates: HTMLElement, roster: Roster) {
    this.#items = [...list.querySelectorAll('li')]
    this.#previews = this.#items.map((item) => item.querySelector('span')?.textContent ?? '')
    this.#candidates = candidates
    this.#roster = roster
  }

  /** Call it while the roster still has the killed member. */
  killed(replica: number): void {
    const { members } = this.#roster
    const last = members.find((member) => member.replica === replica)?.status
    if (last?.role !== 'leading') return
    const survivors = members.map((member) => member.replica).filter((other) => other !== replica)
    this.#kill = { last, survivors, next: null }
    this.#epoch = null
    for (const step of STEPS) this.#show(step, 'waiting')
    this.#show('election', 'running')
    this.#candidates.replaceChildren()
    this.#ballots.clear()
  }

  draw(): void {
    this.#followKill()
    const epoch = this.#epoch
    if (epoch === null) return
    // The leader also changes without a kill, as when its tab closes.
    const latest = this.#roster.latest?.epoch ?? epoch
    const since = latest > epoch ? `A later election has led to epoch ${latest}.` : `Entries now count from ${epoch}:1.`
    this.#show('epoch', 'done', `Epoch ${epoch} began. ${since}`)
  }

  #followKill(): void {
    if (this.#kill === null) return
    const { last, survivors } = this.#kill
    const synced = this.#roster.members
      .flatMap(({ status }) => status ?? [])
      .filter(({ epoch, leader }) => epoch > last.epoch && leader !== null)
    const killed = letter(last.name)
    const next = this.#kill.next ?? synced.find(({ role }) => role === 'leading')
    if (next === undefined) return
    const known = this.#ballots.size
    for (const { replica, ballot } of synced)
      if (ballot?.epoch === last.epoch && last.voters.includes(replica))
        this.#ballots.set(replica, { ...ballot, replica })
    if (this.#kill.next === null || this.#ballots.size > known) this.#showElection(next, last)
    if (this.#kill.next === null) {
      this.#epoch = next.epoch
      this.#show('catch-up', 'running', `${killed} is away, and misses the new entries.`)
      this.#kill = { ...this.#kill, next }
    }
    const back = synced.find(({ replica, home }) => home === last.home && !survivors.includes(replica))
    if (back === undefined) return
    const words =
      back.replica === last.replica
        ? `${killed} returned, and caught up on ${next.epoch}:1 to ${back.stored}.`
        : `${letter(back.name)} joined, and caught up to ${back.stored}.`
    this.#show('catch-up', 'done', words)
    this.#kill = null
  }

  #showElection(leader: Status, killed: Status): void {
    const letterOf = (replica: number): string => this.#roster.letterOf(replica)
    const ballots = [...this.#ballots.values()].sort((a, b) => letterOf(a.replica).localeCompare(letterOf(b.replica)))
    const who = letter(leader.name)
    const reason =
      killed.voters.length === 1
        ? `${letter(killed.name)} had the only vote, which its browser had to recover first.`
        : reasonForWin(leader.replica, ballots, letterOf)
    const words = `${who} was elected in place of ${letter(killed.name)}.`
    this.#show('election', 'done', `${words} ${reason || 'A majority voted for it.'}`)
    this.#candidates.replaceChildren()
    for (const ballot of ballots) {
      const strip = new LogStrip(this.#roster)
      strip.draw(ballot, newestOf(ballots), BALLOT_COLUMNS)
      this.#candidates.append(h('b', {}, letterOf(ballot.replica)), strip.element)
    }
  }

  #show(step: Step, state: 'waiting' | 'running' | 'done', words?: string): void {
    const index = STEPS.indexOf(step)
    const item = this.#items[index] as HTMLElement
    item.dataset['state'] = state
    setText(item.querySelector('span') as Element, words ?? this.#previews[index] ?? '')
  }
}
