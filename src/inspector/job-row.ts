import type { Job, JobProgress } from '../index.ts'
import { h, setText } from './dom.ts'
import { plural, shortId } from './words.ts'

export interface JobState {
  readonly job: Job<unknown>
  readonly progress: JobProgress
}

/** The end of the progress text, depending on whether all of the job's inputs have been stored. */
const INPUTS = { adding: ', and more are being added', stored: '', incomplete: '; further inputs are missing' }

/**
 * The row for one job (one handler applied to many items) in the queue panel: its progress,
 * whether it is paused, and a button that cancels it.
 */
export class JobRow {
  readonly element: HTMLElement
  readonly #reason = h('span', { class: 'reason' })
  readonly #cancel: HTMLButtonElement

  /** `act` runs the button's action, and shows its error if it fails. */
  constructor(job: Job<unknown>, readOnly: boolean, act: (action: () => Promise<void>) => void) {
    const click = (): void => act(() => job.cancel('cancelled by hand'))
    this.#cancel = h('button', { type: 'button', class: 'act', 'aria-label': `Cancel job ${job.id}`, click }, 'Cancel')
    const title = [
      h('span', { class: 'state' }, 'job'),
      h('b', { class: 'cut' }, job.name),
      h('code', { class: 'cut soft' }, shortId(job.id)),
    ]
    const head = h('div', { class: 'head' }, h('span', { class: 'line' }, ...title), this.#reason)
    this.element = h('li', {}, h('div', { class: 'task' }, head, ...(readOnly ? [] : [this.#cancel])))
  }

  update({ progress: { total, open, done, failed, cancelled, inputs, paused } }: JobState): void {
    const others = Object.entries({ failed, cancelled }).flatMap(([word, count]) =>
      count > 0 ? `, ${count} ${word}` : [],
    )
    setText(
      this.#reason,
      `${done.toLocaleString('en')} of ${plural(total, 'item')} done${others.join('')}${INPUTS[inputs]}${paused ? '; paused' : ''}`,
    )
    const isOpen = open > 0 || inputs === 'adding'
    const ended = failed > 0 ? 'failed' : cancelled > 0 ? 'cancelled' : 'done'
    this.element.dataset['state'] = !isOpen ? ended : paused ? 'waiting' : 'running'
    this.#cancel.hidden = !isOpen
  }
}
