import { type CreateMode, formatZxid, type Stat } from '../index.ts'
import { Facts, h, setText } from './dom.ts'
import { Repeat } from './repeat.ts'
import { Complaint, type Scene, type View } from './scene.ts'
import { Tree } from './tree.ts'
import { childOf, factsOf, parentOf, SHOWN_MAX, showData } from './words.ts'

const MODES: readonly (readonly [CreateMode, string])[] = [
  ['persistent', 'persistent'],
  ['ephemeral', 'ephemeral'],
  ['persistentSequential', 'sequential'],
  ['ephemeralSequential', 'ephemeral, sequential'],
]

/**
 * The inspector's Nodes tab: the tree of znodes, and an editor for the data of the selected node.
 * `h` creates an element.
 */
export class NodesView implements View {
  readonly element: HTMLElement
  readonly #scene: Scene
  readonly #tree: Tree
  /** The line that shows the error of the last read or action. */
  readonly #complaint = new Complaint()
  /** The loop that polls the selected node. */
  readonly #repeat = new Repeat(() => this.#complaint.during(() => this.#look()))
  readonly #path = h('code', {}, '/')
  readonly #data: HTMLTextAreaElement
  /** The fields of the node's Stat, as a list of labels and values. */
  readonly #facts = new Facts()
  /** The status line. */
  readonly #news = h('p', { class: 'note', role: 'status' })
  readonly #save = h(
    'button',
    { type: 'button', class: 'primary', disabled: true, click: () => this.#act(() => this.#saveData()) },
    'Save',
  )
  readonly #reload = h(
    'button',
    { type: 'button', hidden: true, click: () => this.#act(() => this.#load()) },
    'Load again',
  )
  readonly #delete = h(
    'button',
    { type: 'button', class: 'danger', click: () => this.#act(() => this.#deleteNode()) },
    'Delete',
  )
  readonly #name = h('input', { name: 'name', autocomplete: 'off', spellcheck: 'false' })
  readonly #childData = h('input', { name: 'data', autocomplete: 'off', spellcheck: 'false' })
  readonly #mode = h('select', { name: 'kind' }, ...MODES.map(([mode, words]) => h('option', { value: mode }, words)))
  /** The path of the selected node. It may change while a read is in flight. */
  #at = '/'
  /** The Stat of the data in the editor. Null if nothing is loaded. */
  #stat: Stat | null = null
  /** The editor's text as it was loaded or saved, to detect edits. */
  #loaded = ''
  /** The line ending of the loaded data, which is restored on saving. */
  #lineEnd = '\n'

  constructor(scene: Scene) {
    this.#scene = scene
    this.#tree = new Tree(scene, this.#complaint, (path) => this.#show(path))
    this.#data = h('textarea', {
      rows: 6,
      spellcheck: 'false',
      'aria-label': 'Data',
      readonly: scene.readOnly,
      input: () => this.#enable(),
    })
    const form = h(
      'form',
      {
        class: 'child',
        submit: (event: SubmitEvent) => {
          event.preventDefault()
          this.#act(() => this.#createChild())
        },
      },
      h('h4', {}, 'Create a child'),
      h('label', {}, 'Name ', this.#name),
      h('label', {}, 'Data ', this.#childData),
      h('label', {}, 'Kind ', this.#mode),
      h('button', { type: 'submit' }, 'Create'),
    )
    const changes = scene.readOnly ? [] : [h('div', { class: 'buttons' }, this.#save, this.#reload, this.#delete)]
    const node = h(
      'section',
      { class: 'node', 'aria-label': 'The selected node' },
      h('h3', {}, this.#path),
      this.#data,
      ...changes,
      this.#complaint.element,
      this.#news,
      this.#facts.element,
      ...(scene.readOnly ? [] : [form]),
    )
    this.element = h('div', { class: 'view nodes-view' }, this.#tree.element, node)
  }

  turn(on: boolean): void {
    this.#tree.turn(on)
    this.#repeat.turn(on)
  }

  refresh(): void {
    this.#tree.refresh()
    this.#repeat.hurry()
  }

  #act(act: () => Promise<void>): void {
    setText(this.#news, '')
    void this.#complaint.during(act)
  }

  #show(path: string): void {
    if (path === this.#at && this.#stat !== null) return
    this.#at = path
    this.#stat = null
    setText(this.#path, path)
    this.#act(() => this.#load())
  }

  /** Polls the selected node, and reloads it if it has changed, unless there are unsaved edits. */
  async #look(): Promise<void> {
    const at = this.#at
    const now = await this.#scene.keeper.exists(at)
    if (at !== this.#at) return
    if (now === null) {
      this.#data.disabled = true
      if (this.#stat !== null) setText(this.#news, 'This node was deleted.')
      this.#stat = null
    } else if (now.mzxid !== this.#stat?.mzxid) {
      if (this.#data.value === this.#loaded || this.#stat === null) return this.#load()
      this.#reload.hidden = false
      setText(this.#news, 'Another page has changed it meanwhile.')
    } else this.#showFacts(now)
  }

  async #load(): Promise<void> {
    const at = this.#at
    const { data, stat } = await this.#scene.keeper.getData(at)
    if (at !== this.#at) return
    // `isWhole` is true if the text represents the data exactly, so that it can be edited.
    const { text, isWhole } = showData(data)
    this.#stat = stat
    this.#data.value = text
    // Read the value back, because a textarea normalizes line endings.
    this.#loaded = this.#data.value
    this.#lineEnd = text.includes('\r\n') ? '\r\n' : '\n'
    this.#data.disabled = false
    this.#data.readOnly = this.#scene.readOnly || !isWhole
    this.#data.placeholder = this.#data.readOnly ? 'No data' : 'No data. Type some, and save.'
    this.#reload.hidden = true
    const why = text.includes('\r\n')
      ? 'This text has mixed line ends, and cannot be edited here.'
      : 'The data is not text.'
    const isCut = (data?.length ?? 0) > SHOWN_MAX
    setText(this.#news, isWhole ? '' : isCut ? 'Only the beginning of the data is shown.' : why)
    this.#showFacts(stat)
    this.#enable()
  }

  #showFacts(stat: Stat): void {
    this.#facts.show(factsOf(stat, formatZxid))
  }

  /** Updates the Save and Delete buttons. */
  #enable(): void {
    this.#save.disabled = this.#data.readOnly || this.#data.value === this.#loaded
    this.#delete.hidden = this.#at === '/'
  }

  async #saveData(): Promise<void> {
    const [at, text] = [this.#at, this.#data.value]
    const stat = await this.#scene.keeper.setData(at, text.replace(/\r?\n/g, this.#lineEnd), {
      version: this.#stat?.version ?? -1,
    })
    if (at !== this.#at) return
    this.#loaded = text
    this.#stat = stat
    this.#enable()
    this.#showFacts(stat)
    setText(this.#news, `Saved as version ${stat.version}.`)
  }

  async #deleteNode(): Promise<void> {
    const at = this.#at
    await this.#scene.keeper.delete(at, { version: this.#stat?.version ?? -1 })
    this.#tree.reveal(parentOf(at))
    this.#show(parentOf(at))
  }

  async #createChild(): Promise<void> {
    const name = this.#name.value.trim()
    const mode = this.#mode.value as CreateMode
    if (name === '' && !mode.endsWith('Sequential')) {
      this.#name.focus()
      throw new Error('Give the child a name.')
    }
    const { path } = await this.#scene.keeper.create(childOf(this.#at, name), this.#childData.value || null, { mode })
    this.#name.value = ''
    this.#childData.value = ''
    this.#tree.reveal(path)
    this.#show(path)
  }
}
