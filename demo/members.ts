import { h, plural, setText } from './dom.ts'
import type { Status } from './gossip.ts'
import { TILES } from './mandelbrot.ts'
import { colourOf, GUEST, letter } from './names.ts'
import type { MemberHere, Roster } from './roster.ts'

const LOG_FIELDS = ['epoch', 'stored', 'committed'] as const

const ROLES: Readonly<Record<Status['role'], string>> = {
  starting: 'Starting',
  looking: 'Electing',
  leading: 'Leader',
  following: 'Follower',
  observing: 'Observer',
  stopped: 'Stopped',
}

interface Row {
  readonly item: HTMLLIElement
  readonly role: HTMLElement
  readonly where: HTMLElement
  readonly log: Readonly<Record<(typeof LOG_FIELDS)[number], HTMLElement>>
  readonly count: HTMLElement
  readonly kill: HTMLButtonElement
}

/** This page's own place in the ensemble. */
export interface Own {
  readonly replica: number
  readonly browser: string
}

/** The members as a list: each one's replica, its part in the picture, and a button to kill it. */
export class MembersPanel {
  readonly #list: HTMLElement
  readonly #roster: Roster
  readonly #kill: (replica: number) => void
  /** By the index of the member's letter. */
  readonly #rows = new Map<number, Row>()

  constructor(list: HTMLElement, roster: Roster, kill: (replica: number) => void) {
    this.#list = list
    this.#roster = roster
    this.#kill = kill
  }

  /**
   * Shows the members. `tiles`: how many each has computed, by the index of its letter. The rows
   * are kept, so that the focus stays where it is.
   */
  draw(own: Own | null, tiles: ReadonlyMap<number, number>): void {
    const members = new Map(this.#roster.members.map((member) => [member.name, member]))
    const names = [...new Set([...members.keys(), ...tiles.keys()])]
      .filter((name) => name !== GUEST)
      .sort((a, b) => a - b)
    for (const [name, { item }] of [...this.#rows]) {
      if (names.includes(name)) continue
      item.remove()
      this.#rows.delete(name)
    }
    names.forEach((name, i) => {
      const row = this.#rows.get(name) ?? this.#make(name)
      const member = members.get(name)
      const count = tiles.get(name) ?? 0
      row.item.classList.toggle('gone', member === undefined)
      row.item.style.setProperty('--part', `${(count / TILES) * 100}%`)
      setText(row.role, member === undefined ? 'Gone' : member.status === null ? 'Member' : ROLES[member.status.role])
      setText(row.where, member === undefined ? '' : placeOf(member, own))
      setText(row.count, plural(count, 'tile'))
      // A member that is gone keeps its last numbers, so visitors see it fall behind.
      if (member?.status) for (const field of LOG_FIELDS) setText(row.log[field], String(member.status[field]))
      row.kill.hidden = member === undefined
      if (this.#list.children[i] !== row.item) this.#list.insertBefore(row.item, this.#list.children[i] ?? null)
    })
    this.#list.dataset['empty'] = String(names.length === 0)
  }

  #make(name: number): Row {
    const who = letter(name)
    const role = h('b', { class: 'role' })
    const log = { epoch: h('b', {}, '–'), stored: h('b', {}, '–'), committed: h('b', {}, '–') }
    const fields = LOG_FIELDS.map((field) => h('span', { class: field }, `${field} `, log[field]))
    const where = h('span', { class: 'where' })
    const count = h('span', { class: 'count' })
    const kill = h('button', { type: 'button', class: 'quiet', 'aria-label': `Kill ${who}` }, 'Kill')
    kill.addEventListener('click', () => {
      const member = this.#roster.members.find((one) => one.name === name)
      if (member !== undefined) this.#kill(member.replica)
    })
    const chip = h('b', { class: 'chip' }, who)
    const meter = h('span', { class: 'meter' })
    const title = h('span', {}, role, ' ', where)
    const position = h('span', { class: 'position' }, ...fields)
    const item = h('li', { style: `--tint: ${colourOf(name)}` }, chip, title, count, kill, position, meter)
    const row = { item, role, where, log, count, kill }
    this.#rows.set(name, row)
    return row
  }
}

function placeOf({ replica, home, browser, phone }: MemberHere, own: Own | null): string {
  if (replica === own?.replica) return 'this page'
  if (own !== null && browser !== own.browser) return phone ? 'a phone' : 'other browser'
  return home === 'frame' ? 'hidden tab' : 'other tab'
}
