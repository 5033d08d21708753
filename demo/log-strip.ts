import { h, setText } from './dom.ts'
import { type LogEnd, layOutLog } from './log-layout.ts'
import { colourOf } from './names.ts'
import type { Roster } from './roster.ts'
import { parseZxid } from './zxid.ts'

/** Draws the end of one member's log. An entry has the colour of the leader that proposed it. */
export class LogStrip {
  readonly element: HTMLElement = h('div', { class: 'entries', role: 'img', 'aria-label': 'The log is unknown.' })
  readonly #roster: Roster
  #drawn = ''

  constructor(roster: Roster) {
    this.#roster = roster
  }

  draw(log: LogEnd, newest: string, columns: number): void {
    const { cells, gap } = layOutLog(log, newest, columns)
    const proposer = this.#roster.leaderOf(parseZxid(cells[0]?.zxid ?? newest).epoch)
    const key = JSON.stringify([cells, gap, proposer, columns])
    if (key === this.#drawn) return
    this.#drawn = key
    const { element } = this
    const parts = gap === '' ? cells : [...cells, { zxid: gap, state: 'gap' }]
    while (element.children.length > parts.length) element.lastElementChild?.remove()
    for (const [at, { zxid, state }] of parts.entries()) {
      const cell = element.children[at] ?? element.appendChild(h('i'))
      cell.className = state
      setText(cell, zxid)
    }
    element.style.setProperty('--columns', String(columns))
    element.style.setProperty('--proposer', proposer === null ? null : colourOf(proposer))
    element.setAttribute('aria-label', `The log is stored up to ${log.stored}, and committed up to ${log.committed}.`)
  }
}
