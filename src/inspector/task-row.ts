import type { TaskHandle, TaskReport, TaskState } from '../index.ts'
import { Facts, h, setText } from './dom.ts'
import { failureText, hasCode, inWords, valueText } from './words.ts'

const CAN_RETRY: readonly TaskState[] = ['failed', 'cancelled']

/**
 * The inspector's row for one task: its state and the reason for it, a Retry or Cancel button, and
 * its details when expanded. `h` creates an element.
 */
export class TaskRow {
  readonly element: HTMLElement
  readonly #task: TaskHandle<unknown>
  readonly #changed: () => void
  readonly #name = h('b', { class: 'cut' })
  readonly #id = h('code', { class: 'cut soft' })
  readonly #state = h('span', { class: 'state' })
  readonly #reason = h('span', { class: 'reason' })
  readonly #head: HTMLButtonElement
  readonly #label: () => string
  readonly #button: HTMLButtonElement
  /** The status line, with the outcome of the user's last action. */
  readonly #news = h('p', { class: 'note', role: 'status' })
  /** A list of labels and values. */
  readonly #facts = new Facts()
  readonly #failure = h('pre', { 'aria-label': 'Error', tabindex: 0 })
  readonly #log = h('pre', { 'aria-label': 'Log', tabindex: 0 })
  readonly #value = h('pre', { 'aria-label': 'Input or result', tabindex: 0 })
  readonly #valueTitle = h('h4', {})
  readonly #logTitle = h('h4', {}, 'Log')
  readonly #details: HTMLElement
  #report: TaskReport | null = null
  #hasActed = false
  #isActing = false

  /**
   * `label` returns the text that stands for the task's id, which changes once its job is known.
   * `changed` is called after the user has retried or cancelled the task.
   */
  constructor(task: TaskHandle<unknown>, label: () => string, readOnly: boolean, changed: () => void) {
    this.#label = label
    this.#task = task
    this.#changed = changed
    this.#head = h(
      'button',
      { type: 'button', class: 'head', 'aria-expanded': 'false', click: () => this.#fold() },
      h('span', { class: 'line' }, this.#state, this.#name, this.#id),
      this.#reason,
    )
    this.#button = h('button', { type: 'button', class: 'act', click: () => void this.#act() })
    this.#details = h(
      'div',
      { class: 'details', hidden: true },
      this.#facts.element,
      this.#failure,
      this.#valueTitle,
      this.#value,
      this.#logTitle,
      this.#log,
    )
    const line = h('div', { class: 'task' }, this.#head, ...(readOnly ? [] : [this.#button]))
    this.element = h('li', {}, line, this.#news, this.#details)
  }

  /** True if the user has expanded this row, or has retried or cancelled its task. */
  get isInUse(): boolean {
    return this.#hasActed || !this.#details.hidden
  }

  /** Reads the task's current report. Resolves with null if the queue has deleted the task. */
  async read(): Promise<TaskReport | null> {
    try {
      return await this.#task.report()
    } catch (error) {
      if (hasCode(error, 'NoNode')) return null
      throw error
    }
  }

  update(report: TaskReport): void {
    this.#report = report
    const { name, id, state, reason } = report
    this.element.dataset['state'] = state
    setText(this.#name, name)
    setText(this.#id, this.#label())
    setText(this.#state, state)
    setText(this.#reason, reason === state ? '' : reason)
    const word = CAN_RETRY.includes(state) ? 'Retry' : 'Cancel'
    setText(this.#button, word)
    this.#button.setAttribute('aria-label', `${word} ${name} ${id}`)
    // The button is about to be hidden, so keep the keyboard focus in the row.
    if (state === 'done' && this.#button.matches(':focus')) this.#head.focus()
    this.#button.hidden = state === 'done'
    if (!this.#details.hidden) this.#showDetails(report)
  }

  /** Expands or collapses the details. */
  #fold(): void {
    this.#details.hidden = !this.#details.hidden
    this.#head.setAttribute('aria-expanded', String(!this.#details.hidden))
    if (this.#report !== null) this.#showDetails(this.#report)
  }

  #showDetails({ id, state, reason, attempt, worker, fails, crashes, progress, log, failure }: TaskReport): void {
    const hasNumber = state === 'running' || state === 'done'
    this.#facts.show([
      ...(id === this.#id.textContent ? [] : [['Id', id] as const]),
      ...(hasNumber ? [['Attempt', String(attempt + 1)] as const] : []),
      ...(fails > 0 ? [['Failures', String(fails)] as const] : []),
      ...(crashes > 0 ? [['Lost workers', String(crashes)] as const] : []),
      ...(worker === null ? [] : [['Worker', worker] as const]),
      ...(progress === undefined || progress === null ? [] : [['Progress', valueText(progress)] as const]),
    ])
    void this.#showValue(state === 'done' ? 'Result' : 'Input')
    const error = failure === null ? '' : failureText(failure)
    // Hide the error if it only repeats the reason, as an error without a cause does.
    setText(this.#failure, error === reason ? '' : error)
    this.#failure.hidden = this.#failure.textContent === ''
    setText(this.#log, log.join('\n'))
    this.#log.hidden = log.length === 0
    setText(this.#logTitle, log.length === 0 ? 'It has logged nothing.' : 'Log')
  }

  /**
   * Shows the task's input or result. `title` is "Result" for a task that is done, and otherwise
   * "Input". The value is loaded only when the title changes, because it stays the same until then.
   */
  async #showValue(title: string): Promise<void> {
    if (this.#valueTitle.textContent === title) return
    setText(this.#valueTitle, title)
    setText(this.#value, await this.#task.preview().catch(inWords))
  }

  async #act(): Promise<void> {
    const state = this.#report?.state ?? 'done'
    // Ignore repeated clicks instead of disabling the button, which would lose the focus.
    if (this.#isActing) return
    this.#isActing = true
    this.#hasActed = true
    try {
      setText(this.#news, await (CAN_RETRY.includes(state) ? this.#retry() : this.#cancel()))
    } catch (error) {
      // A retry is refused while another unfinished task has the same deduplication key.
      const isDuplicate = hasCode(error, 'NodeExists')
      setText(this.#news, isDuplicate ? 'A newer task has its key, and has not ended.' : inWords(error))
    }
    this.#isActing = false
    this.#changed()
  }

  async #retry(): Promise<string> {
    return (await this.#task.retry()) ? '' : 'It cannot run again: its input is gone, or it runs already.'
  }

  async #cancel(): Promise<string> {
    return (await this.#task.cancel('cancelled by hand')) === 'cancelled' ? '' : 'It had ended already.'
  }
}
