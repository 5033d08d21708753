import type { GuestInfo } from '../index.ts'
import { h, setText } from './dom.ts'
import { plural, shortId } from './words.ts'

/**
 * The inspector's row for one guest: a volunteer's page that runs tasks after opening an invitation
 * link. It shows that link's id, and how many results were accepted (`done`) or `refused`.
 */
export class GuestRow {
  readonly element: HTMLElement
  readonly #reason = h('span', { class: 'reason' })

  constructor({ device, link }: GuestInfo) {
    const title = [
      h('span', { class: 'state' }, 'guest'),
      h('b', { class: 'cut' }, String(device ?? 'unnamed')),
      h('code', { class: 'cut soft' }, `link ${shortId(String(link))}`),
    ]
    const head = h('div', { class: 'head' }, h('span', { class: 'line' }, ...title), this.#reason)
    this.element = h('li', {}, h('div', { class: 'task' }, head))
  }

  update({ slots, done, refused, failed, ended }: GuestInfo): void {
    const now = ended === null ? plural(slots, 'slot') : `gone: ${ended}`
    setText(this.#reason, `${done} finished, ${refused} refused, ${failed} failed; ${now}`)
    this.element.dataset['state'] = refused > 0 ? 'failed' : ended === null ? 'running' : 'cancelled'
  }
}
