import type { KeeperEvents } from '../index.ts'
import { h } from './dom.ts'
import type { Scene, View } from './scene.ts'

/** How many lines are kept. */
const LINES_MAX = 200

/**
 * The inspector's Notices tab: a log of this page's session states, leader changes and *notices*,
 * the events that report why a page waits, or what was refused or repaired.
 */
export class NoticesView implements View {
  readonly element: HTMLElement
  readonly #list = h('ol', { class: 'notices', 'aria-label': 'Notices' })
  readonly #none = h('p', { class: 'lead' }, 'No notices so far.')
  readonly #unseen: (count: number) => void
  /**
   * The notices whose problem persists, by their line in the log. A notice with the code `Over`
   * removes them.
   */
  readonly #lasting = new Map<HTMLElement, KeeperEvents['notice']>()
  readonly #unseenLines = new Set<HTMLElement>()
  #isOn = false
  #leader: number | null = null

  /**
   * `unseen` is called with the number of notices that arrived while this tab was not visible, and
   * that still apply.
   */
  constructor({ keeper, nameOf }: Scene, signal: AbortSignal, unseen: (count: number) => void) {
    this.#unseen = unseen
    this.element = h('div', { class: 'view' }, this.#none, this.#list)
    const listen = { signal }
    for (const notice of keeper.notices) this.#notice(notice, notice.at)
    keeper.addEventListener('notice', ({ detail }) => this.#notice(detail), listen)
    keeper.addEventListener('state', ({ detail }) => this.#say(detail.state, detail.reason, 'state'), listen)
    keeper.addEventListener(
      'ensemble',
      ({ detail: { leader, epoch } }) => {
        if (leader === this.#leader) return
        this.#leader = leader
        const words = leader === null ? 'No member leads.' : `${nameOf(leader)} leads, in epoch ${epoch}.`
        this.#say('leader', words, 'state')
      },
      listen,
    )
  }

  /** Called when the tab becomes visible or hidden. */
  turn(on: boolean): void {
    this.#isOn = on
    if (!on) return
    this.#unseenLines.clear()
    this.#unseen(0)
  }

  refresh(): void {}

  /** Adds a notice to the log. `at` is when it arrived, in milliseconds since 1970. */
  #notice(notice: KeeperEvents['notice'], at = Date.now()): void {
    // An `Over` notice reports that an earlier problem is resolved. `ends` is the code of that
    // problem. Without `peer`, it is resolved for all peers.
    if (notice.code === 'Over') {
      for (const [line, { code, peer }] of this.#lasting) {
        if (code !== notice.ends || (notice.peer !== undefined && notice.peer !== peer)) continue
        line.dataset['kind'] = 'over'
        this.#lasting.delete(line)
        this.#unseenLines.delete(line)
      }
      this.#say('over', notice.message, 'state', at)
    } else {
      const line = this.#say(notice.code, notice.message, 'notice', at)
      this.#lasting.set(line, notice)
      if (!this.#isOn) this.#unseenLines.add(line)
    }
    this.#unseen(this.#unseenLines.size)
  }

  /** Adds a line at the top of the log, and drops the oldest one if the log is full. */
  #say(what: string, words: string, kind: 'notice' | 'state', at = Date.now()): HTMLElement {
    const date = new Date(at)
    const time = h('time', { datetime: date.toISOString() }, date.toLocaleTimeString())
    const line = h('li', { 'data-kind': kind }, time, h('b', {}, what), h('span', {}, words))
    this.#none.hidden = true
    this.#list.prepend(line)
    const last = this.#list.lastElementChild as HTMLElement
    if (this.#list.children.length > LINES_MAX) {
      last.remove()
      this.#lasting.delete(last)
      this.#unseenLines.delete(last)
    }
    return line
  }
}
