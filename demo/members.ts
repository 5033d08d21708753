import { h, plural, setText } from './dom.ts'
import { newestOf } from './log-layout.ts'
import { LogStrip } from './log-strip.ts'
import { colourOf, GUEST, letter } from './names.ts'
import { type Company, reasonForRole } from './reasons.ts'
import type { MemberHere, Roster } from './roster.ts'
import type { Status } from './status.ts'

const LOG_FIELDS = ['epoch', 'stored', 'committed'] as const
/** The width that a log's entry needs, in CSS pixels. */
const ENTRY_WIDTH = 46
/** Milliseconds for which a member's row says that it has caught up. */
const CAUGHT_UP_FOR = 2500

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
  readonly reason: HTMLElement
  readonly strip: LogStrip
  /** The member's last report. A member that is gone keeps it, so visitors see it fall behind. */
  status: Status | null
  isGone: boolean
  /** Until when the row says that the member is back, by `performance.now()`. */
  caughtUpUntil: number
}

/** This page's own place in the ensemble. */
export interface Own {
  readonly replica: number
  readonly browser: string
}

/** The members as a list: each one's role and log, its part in the picture, and a button to kill it. */
export class MembersPanel {
  readonly #list: HTMLElement
  readonly #roster: Roster
  readonly #kill: (replica: number) => void
  /** By the index of the member's letter. */
  readonly #rows = new Map<number, Row>()
  /** The number of entries that fit into a row. */
  #columns = 6

  constructor(list: HTMLElement, roster: Roster, kill: (replica: number) => void) {
    this.#list = list
    this.#roster = roster
    this.#kill = kill
    new ResizeObserver(() => {
      // The member's letter takes about one column.
      this.#columns = Math.max(4, Math.floor(list.clientWidth / ENTRY_WIDTH) - 1)
    }).observe(list)
  }

  /**
   * Shows the members. `tiles`: how many each has computed, by the index of its letter. The rows
   * are kept, so that the focus stays where it is.
   */
  draw(own: Own | null, tiles: ReadonlyMap<number, number>): void {
    const members = new Map(this.#roster.members.map((member) => [member.name, member]))
    const newest = newestOf([...members.values()].flatMap(({ status }) => status ?? []))
    const company: Company = {
      members: members.size,
      browsers: this.#roster.browsers,
      letterOf: (replica) => this.#roster.letterOf(replica),
    }
    const killed = this.#roster.dropped.flatMap((replica) => this.#roster.nameOf(replica) ?? [])
    const names = [...new Set([...members.keys(), ...killed, ...tiles.keys()])]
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
      this.#follow(row, member)
      const { status, isGone } = row
      const isBack = !isGone && performance.now() < row.caughtUpUntil
      // A member that has crashed stays listed until its session expires.
      const isSilent = status?.role === 'leading' && status.epoch < (this.#roster.latest?.epoch ?? 0)
      const reason = status === null ? '' : isBack ? 'Is back, and has caught up' : reasonForRole(status, company)
      row.item.classList.toggle('gone', isGone)
      row.item.classList.toggle('caught-up', isBack)
      setText(row.role, isGone ? 'Gone' : isSilent ? 'Silent' : status === null ? 'Member' : ROLES[status.role])
      setText(row.reason, status !== null && (isGone || isSilent) ? `Last report: ${status.stored}` : reason)
      setText(row.where, member === undefined ? '' : placeOf(member, own))
      setText(row.count, plural(count, 'tile'))
      if (status !== null) {
        for (const field of LOG_FIELDS) setText(row.log[field], String(status[field]))
        row.strip.draw(status, newest, this.#columns)
      }
      row.kill.hidden = member === undefined
      if (this.#list.children[i] !== row.item) this.#list.insertBefore(row.item, this.#list.children[i] ?? null)
    })
    this.#list.dataset['empty'] = String(names.length === 0)
  }

  /** Takes the member's report. A member counts as gone until it has reported again. */
  #follow(row: Row, member: MemberHere | undefined): void {
    const status = member?.status ?? null
    if (row.isGone && row.status !== null && status !== null) row.caughtUpUntil = performance.now() + CAUGHT_UP_FOR
    row.isGone = member === undefined || (row.isGone && status === null)
    row.status = status ?? row.status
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
    const reason = h('span', { class: 'reason' })
    const strip = new LogStrip(this.#roster)
    const title = h('span', {}, role, ' ', where)
    const position = h('span', { class: 'position' }, ...fields)
    const notes = h('div', { class: 'notes' }, reason, position)
    const item = h('li', { style: `--tint: ${colourOf(name)}` }, chip, title, count, kill, strip.element, notes)
    const row: Row = {
      item,
      role,
      where,
      log,
      count,
      kill,
      reason,
      strip,
      status: null,
      isGone: false,
      caughtUpUntil: 0,
    }
    this.#rows.set(name, row)
    return row
  }
}

function placeOf({ replica, home, browser, phone }: MemberHere, own: Own | null): string {
  if (replica === own?.replica) return 'this page'
  if (own !== null && browser !== own.browser) return phone ? 'a phone' : 'other browser'
  return home === 'frame' ? 'hidden tab' : 'other tab'
}
