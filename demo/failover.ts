import { setText } from './dom.ts'
import type { Status } from './gossip.ts'
import { letter } from './names.ts'
import type { MemberHere } from './roster.ts'

const STEPS = ['election', 'epoch', 'catch-up'] as const

type Step = (typeof STEPS)[number]

interface Kill {
  /** The leader's last report. */
  readonly last: Status
  readonly survivors: readonly number[]
  readonly waitsFor: 'leader' | 'return'
}

/**
 * Shows Zab's steps after the leader was killed, from the replicas' reports. They happen too quickly
 * to read, so each one stays on the page until the next kill.
 */
export class Failover {
  readonly #items: readonly HTMLElement[]
  /** What each step says before it happens. */
  readonly #previews: readonly string[]
  #kill: Kill | null = null

  constructor(list: HTMLElement) {
    this.#items = [...list.querySelectorAll('li')]
    this.#previews = this.#items.map((item) => item.lastElementChild?.textContent ?? '')
  }

  /** `members` still includes the killed one. */
  killed(replica: number, members: readonly MemberHere[]): void {
    const last = members.find((member) => member.replica === replica)?.status
    if (last?.role !== 'leading') return
    const others = members.filter((member) => member.replica !== replica)
    this.#kill = { last, survivors: others.map((member) => member.replica), waitsFor: 'leader' }
    for (const step of STEPS) this.#show(step, 'waiting')
    this.#show('election', 'running')
  }

  draw(members: readonly MemberHere[]): void {
    if (this.#kill === null) return
    const { last, survivors, waitsFor } = this.#kill
    const synced = members
      .flatMap(({ status }) => status ?? [])
      .filter(({ epoch, leader }) => epoch > last.epoch && leader !== null)
    const killed = letter(last.name)
    if (waitsFor === 'leader') {
      const leader = synced.find(({ role }) => role === 'leading')
      if (leader === undefined) return
      this.#show('election', 'done', `${letter(leader.name)} was elected in place of ${killed}.`)
      this.#show('epoch', 'done', `Epoch ${leader.epoch} began. Entries now count from ${leader.epoch}:1.`)
      this.#show('catch-up', 'running', `${killed} is away, and was last seen at ${last.stored}.`)
      this.#kill = { ...this.#kill, waitsFor: 'return' }
    }
    const back = synced.find(({ replica, home }) => home === last.home && !survivors.includes(replica))
    if (back === undefined) return
    const words =
      back.replica === last.replica
        ? `${killed} returned, and caught up from ${last.stored} to ${back.stored}.`
        : `${letter(back.name)} joined, and caught up to ${back.stored}.`
    this.#show('catch-up', 'done', words)
    this.#kill = null
  }

  #show(step: Step, state: 'waiting' | 'running' | 'done', words?: string): void {
    const index = STEPS.indexOf(step)
    const item = this.#items[index] as HTMLElement
    item.dataset['state'] = state
    setText(item.lastElementChild as Element, words ?? this.#previews[index] ?? '')
  }
}
