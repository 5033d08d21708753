import type { KeeperEvents } from '../src/index.ts'
import { listed, plural } from './dom.ts'
import type { JobEnd } from './job.ts'
import { letter } from './names.ts'
import type { Narrator } from './narrator.ts'
import type { Outcome } from './outcome.ts'
import type { Roster, RosterChange } from './roster.ts'
import type { Status } from './status.ts'

/** Writes sentences about what happens. */
export class Story {
  readonly #narrator: Narrator
  readonly #outcome: Outcome
  readonly #roster: Roster
  readonly #killed = new Set<number>()
  #leader: number | null = null
  #epoch = -1
  #suspended: ReturnType<typeof setTimeout> | undefined

  constructor(narrator: Narrator, outcome: Outcome, roster: Roster) {
    this.#narrator = narrator
    this.#outcome = outcome
    this.#roster = roster
  }

  /** Reports a change of the leader. */
  seen({ leader, epoch }: Status): void {
    if (leader === null || epoch < this.#epoch || (leader === this.#leader && epoch === this.#epoch)) return
    // Another tab may run the replica of a dead tab for a moment, and that replica may lead, until
    // the tab's own replica takes over.
    if (!this.#roster.has(leader)) return
    const who = this.#roster.letterOf(leader)
    this.#leader = leader
    this.#epoch = epoch
    this.#outcome.elected(who)
    this.#narrator.say(`${who} leads now.`)
  }

  /** `tiles`: how many the member was computing; `whole`: the picture was complete already. */
  killed(replica: number, tiles: number, whole: boolean): void {
    const who = this.#roster.letterOf(replica)
    this.#killed.add(replica)
    if (replica === this.#leader) return this.#outcome.killed(who, tiles, whole)
    const rest = tiles === 0 ? '' : ` Others paint the ${plural(tiles, 'tile')} that it had begun.`
    this.#narrator.say(`${who} was killed.${rest}`)
  }

  /** `first`: this page has only now heard of the members. */
  roster({ came, went }: RosterChange, first: boolean): void {
    for (const { replica, name } of went) {
      if (!this.#killed.delete(replica)) this.#narrator.say(`${letter(name)} left; the others continue.`)
    }
    for (const { replica } of came) this.#killed.delete(replica)
    if (came.length === 0 || first) return
    this.#narrator.say(`${listed(came.map(({ name }) => letter(name)))} joined.`)
  }

  /** A short time without a leader is not reported, because every election has one. */
  state({ state }: KeeperEvents['state']): void {
    clearTimeout(this.#suspended)
    if (state !== 'suspended') return
    this.#suspended = setTimeout(() => {
      this.#narrator.say('No member leads just now: this page waits for the others.')
    }, 1000)
  }

  ended({ run, seconds, counts }: JobEnd): void {
    this.#outcome.complete()
    if (seconds === null) return
    const parts = counts.map(([who, tiles]) => `${who} ${tiles}`)
    const what = run.photo ? 'Your picture is painted' : 'The image is done'
    this.#narrator.say(`${what} in ${seconds.toFixed(1)} s, every tile once: ${listed(parts)}.`)
  }

  rejoining(ms: number): void {
    this.#narrator.say(`This page’s member is down, and tries to rejoin in ${(ms / 1000).toFixed(1)} s.`)
  }

  say(words: string): void {
    this.#narrator.say(words)
  }
}
