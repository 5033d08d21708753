import { h, Rows, setText } from './dom.ts'
import { QueuePanel } from './queue-panel.ts'
import { Repeat } from './repeat.ts'
import { Complaint, type Scene, type View } from './scene.ts'
import { hasCode, plural } from './words.ts'

/** The parent of all queues' nodes. */
const QUEUES = '/tk/q'
/** How many queues are shown at first, and how many each "Show more" adds. */
const PAGE = 20

interface Entry {
  readonly name: string
  /** The number of tasks that have not ended. */
  readonly open: number
  readonly failed: number
}

/**
 * The inspector's Queues tab: a list of the ensemble's task queues, and a panel for the selected
 * one. `h` creates an element, and `Rows` is a keyed list.
 */
export class QueuesView implements View {
  readonly element: HTMLElement
  readonly #scene: Scene
  readonly #lead = h('p', { class: 'lead' }, 'Looking for queues…')
  readonly #list = h('ul', { class: 'queues', 'aria-label': 'Queues' })
  readonly #more = h('button', { type: 'button', hidden: true, click: () => this.#showMore() })
  readonly #place = h('div', { class: 'queue' })
  /** The line that shows the error of the last read. */
  readonly #complaint = new Complaint()
  readonly #rows: Rows<Entry>
  /** The polling loop. Its `turn` switches it on or off, and its `hurry` makes it read now. */
  readonly #repeat = new Repeat(() => this.#complaint.during(() => this.#read()))
  #shown = PAGE
  #panel: QueuePanel | null = null
  #isOn = false

  constructor(scene: Scene) {
    this.#scene = scene
    this.#rows = new Rows<Entry>(
      this.#list,
      ({ name }) => name,
      ({ name }) => this.#makeEntry(name),
    )
    const side = h('div', { class: 'side' }, this.#list, this.#more)
    this.element = h('div', { class: 'view queues-view' }, this.#complaint.element, this.#lead, side, this.#place)
  }

  /** Called when the tab becomes visible or hidden. Only a visible tab polls. */
  turn(on: boolean): void {
    this.#isOn = on
    this.#repeat.turn(on)
    this.#panel?.turn(on)
  }

  refresh(): void {
    this.#repeat.hurry()
    this.#panel?.refresh()
  }

  #showMore(): void {
    this.#shown += PAGE
    this.refresh()
  }

  async #read(): Promise<void> {
    const names = await this.#names()
    setText(this.#lead, names.length === 0 ? 'There is no queue yet. The first task that is added makes one.' : '')
    const entries = await Promise.all(names.slice(0, this.#shown).map((name) => this.#entry(name)))
    this.#rows.show(entries)
    this.#more.hidden = names.length <= this.#shown
    setText(this.#more, `Show more (${names.length - this.#shown} left)`)
    // If no existing queue is selected, select the one with the most failed tasks. The number of
    // open tasks breaks a tie.
    const [first] = [...entries].sort((a, b) => b.failed - a.failed || b.open - a.open)
    if (first !== undefined && (this.#panel === null || !names.includes(this.#panel.name))) this.#select(first.name)
  }

  async #names(): Promise<readonly string[]> {
    try {
      return (await this.#scene.keeper.getChildren(QUEUES)).children
    } catch (error) {
      if (hasCode(error, 'NoNode')) return []
      throw error
    }
  }

  async #entry(name: string): Promise<Entry> {
    const { waiting, delayed, blocked, running, failed } = await this.#scene.keeper.queue(name).stats()
    return { name, open: waiting + delayed + blocked + running, failed }
  }

  #makeEntry(name: string): { readonly element: HTMLElement; update(entry: Entry): void } {
    const open = h('span', { class: 'soft' })
    const failed = h('span', { class: 'tag failed' })
    const button = h(
      'button',
      { type: 'button', click: () => this.#select(name) },
      h('b', { class: 'cut' }, name),
      open,
      failed,
    )
    return {
      element: h('li', {}, button),
      update(entry) {
        setText(open, entry.open === 0 ? 'nothing to do' : plural(entry.open, 'open task'))
        setText(failed, `${entry.failed.toLocaleString('en')} failed`)
        failed.hidden = entry.failed === 0
      },
    }
  }

  #select(name: string): void {
    if (this.#panel?.name !== name) {
      this.#panel?.turn(false)
      this.#panel = new QueuePanel(this.#scene, name)
      this.#place.replaceChildren(this.#panel.element)
      this.#panel.turn(this.#isOn)
    }
    for (const button of this.#list.querySelectorAll('button'))
      button.setAttribute('aria-current', String(button.firstElementChild?.textContent === name))
  }
}
