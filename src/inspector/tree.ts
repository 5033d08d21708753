import type { Stat } from '../index.ts'
import { h, Rows, setText } from './dom.ts'
import { Repeat } from './repeat.ts'
import type { Complaint, Scene } from './scene.ts'
import { childOf, hasCode, parentOf, shownName } from './words.ts'

/** How many children of a node are shown at first, and how many each "more" row adds. */
const PAGE = 100

/** The cached children of an expanded node, and the Stats of those that are shown. */
interface Known {
  readonly children: readonly string[]
  /** The node's `pzxid` (its last change of children) when `children` was read. */
  readonly pzxid: number
  readonly stats: ReadonlyMap<string, Stat>
}

/** One visible line: a node, or a "more" row that shows further children when it is clicked. */
interface Row {
  readonly path: string
  readonly name: string
  readonly level: number
  readonly isOpen: boolean
  /** True for the selected row. */
  readonly isAt: boolean
  /** The number of the node's children. */
  readonly count: number
  readonly isEphemeral: boolean
  /** For a "more" row, the number of children of `path` that are not shown. 0 for a node's row. */
  readonly left: number
}

const keyOf = ({ path, left }: Row): string => (left > 0 ? `${path} more` : path)

/**
 * The inspector's tree widget for znodes. It reads only expanded nodes, and only the visible
 * children's Stats. `h` creates an element, and `Rows` is a keyed list.
 */
export class Tree {
  readonly element = h('div', {
    class: 'tree',
    role: 'tree',
    'aria-label': 'Nodes',
    keydown: (event: KeyboardEvent) => this.#key(event),
    click: (event: MouseEvent) => this.#click(event),
  })
  readonly #scene: Scene
  readonly #selected: (path: string) => void
  /** The expanded nodes, each with the number of children that are shown. */
  readonly #open = new Map<string, number>([['/', PAGE]])
  readonly #known = new Map<string, Known>()
  /** The polling loop. `turn` switches it on or off, and `refresh` makes it read now. */
  readonly #repeat: Repeat
  readonly #elements = new Rows<Row>(this.element, keyOf, (row) => makeRow(row))
  #rows: readonly Row[] = []
  /** The key of the selected row: a node's path, or `<path> more`. */
  #at = '/'
  /**
   * The path passed to `reveal`, until the next read has finished. That node may have no row yet,
   * and must not be mistaken for a deleted one.
   */
  #awaited: string | null = null

  /**
   * `complaint` shows the errors of reads. `selected` is called with the path of the node that
   * becomes selected.
   */
  constructor(scene: Scene, complaint: Complaint, selected: (path: string) => void) {
    this.#scene = scene
    this.#selected = selected
    this.#repeat = new Repeat(() => complaint.during(() => this.#read()))
  }

  turn(on: boolean): void {
    this.#repeat.turn(on)
  }

  refresh(): void {
    this.#repeat.hurry()
  }

  /** Selects a node, and expands its ancestors. */
  reveal(path: string): void {
    for (let up = path; up !== '/';) {
      up = parentOf(up)
      if (!this.#open.has(up)) this.#open.set(up, PAGE)
    }
    this.#at = path
    this.#awaited = path
    this.#draw()
    this.refresh()
  }

  async #read(): Promise<void> {
    const awaited = this.#awaited
    const paths = this.#rows.length === 0 ? ['/'] : [...this.#open.keys()].filter((path) => this.#isShown(path))
    await Promise.all(paths.map((path) => this.#readNode(path)))
    if (awaited === this.#awaited) this.#awaited = null
    this.#draw()
  }

  /** True if all ancestors of the node are expanded. */
  #isShown(path: string): boolean {
    for (let up = path; up !== '/';) {
      up = parentOf(up)
      if (!this.#open.has(up)) return false
    }
    return true
  }

  async #readNode(path: string): Promise<void> {
    const { keeper } = this.#scene
    const known = this.#known.get(path)
    try {
      const now = await keeper.exists(path)
      if (now === null) {
        this.#known.delete(path)
        if (path !== '/') this.#open.delete(path)
        return
      }
      // The list of children may be long, so it is read again only if it has changed.
      const isSame = known !== undefined && known.pzxid === now.pzxid && known.children.length === now.numChildren
      const children = isSame ? known.children : (await keeper.getChildren(path)).children
      const names = this.#shownOf(path, children)
      const found = await Promise.all(names.map((name) => keeper.exists(childOf(path, name))))
      const stats = new Map(names.flatMap((name, at) => (found[at] == null ? [] : [[name, found[at]] as const])))
      this.#known.set(path, { children, pzxid: now.pzxid, stats })
    } catch (error) {
      if (!hasCode(error, 'NoNode', 'NoAuth')) throw error
      this.#known.delete(path)
    }
  }

  /** Returns the children to show: the first ones, and later ones that are selected or expanded. */
  #shownOf(path: string, children: readonly string[]): readonly string[] {
    const first = children.slice(0, this.#open.get(path) ?? PAGE)
    if (first.length === children.length) return first
    const used = [this.#at, ...this.#open.keys()]
      .filter((one) => one !== '/' && parentOf(one) === path)
      .map((one) => one.slice(one.lastIndexOf('/') + 1))
    return [...new Set([...first, ...used.filter((name) => first.includes(name) || children.includes(name))])]
  }

  #draw(): void {
    const rows: Row[] = []
    this.#list('/', '/', 1, rows)
    this.#rows = rows
    // If the selected node was deleted, select its parent.
    if (this.#at !== this.#awaited && this.#at !== '/' && !rows.some(({ isAt }) => isAt))
      return this.#go(parentOf(this.#at), false)
    this.#elements.show(rows)
  }

  /** Appends the rows of a node and of its visible descendants. */
  #list(path: string, name: string, level: number, rows: Row[]): void {
    const shown = this.#open.get(path)
    const known = this.#known.get(path)
    const stat = this.#known.get(parentOf(path))?.stats.get(path.slice(path.lastIndexOf('/') + 1))
    const count = known !== undefined && shown !== undefined ? known.children.length : (stat?.numChildren ?? 0)
    const isEphemeral = stat !== undefined && stat.ephemeralOwner !== 0n
    rows.push({ path, name, level, count, isEphemeral, isOpen: shown !== undefined, isAt: path === this.#at, left: 0 })
    if (shown === undefined || known === undefined) return
    const names = this.#shownOf(path, known.children)
    for (const child of names) this.#list(childOf(path, child), shownName(path, child), level + 1, rows)
    const left = known.children.length - names.length
    if (left <= 0) return
    const more = { path, name: `${left.toLocaleString('en')} more: show ${Math.min(left, PAGE)}`, level: level + 1 }
    rows.push({ ...more, count: 0, isEphemeral: false, isOpen: false, isAt: `${path} more` === this.#at, left })
  }

  /** Selects the row with this key. */
  #go(at: string, focus: boolean): void {
    this.#at = at
    this.#draw()
    if (focus) this.element.querySelector<HTMLElement>('[aria-selected="true"]')?.focus()
    if (!at.endsWith(' more')) this.#selected(at)
  }

  /** Expands or collapses a node. */
  #fold(path: string, open: boolean): void {
    if (open) this.#open.set(path, PAGE)
    else this.#open.delete(path)
    this.#draw()
    this.refresh()
  }

  #showMore(path: string): void {
    const shown = this.#open.get(path) ?? PAGE
    const next = this.#known.get(path)?.children[shown]
    this.#open.set(path, shown + PAGE)
    if (next !== undefined) this.#go(childOf(path, next), true)
    this.refresh()
  }

  #click(event: MouseEvent): void {
    const target = event.target as Element
    const element = target.closest('[role="treeitem"]')
    const row = this.#rows[[...this.element.children].indexOf(element as Element)]
    if (row === undefined) return
    if (row.left > 0) return this.#showMore(row.path)
    // A click toggles the node. The exception is an expanded node that is not selected yet: it
    // stays expanded, unless the click hit its arrow (the twisty).
    if (row.isAt || !row.isOpen || target.classList.contains('twisty')) this.#fold(row.path, !row.isOpen)
    this.#go(row.path, true)
  }

  #key(event: KeyboardEvent): void {
    const index = this.#rows.findIndex(({ isAt }) => isAt)
    const row = this.#rows[index]
    if (row === undefined || event.ctrlKey || event.altKey || event.metaKey) return
    const next = this.#rows[index + 1]
    // The row to which the key moves the selection, if any. Otherwise the key may expand or
    // collapse.
    const to = {
      ArrowDown: next,
      ArrowUp: this.#rows[index - 1],
      Home: this.#rows[0],
      End: this.#rows.at(-1),
      ArrowLeft:
        row.isOpen && row.count > 0 ? undefined : this.#rows.findLast((one, at) => at < index && one.level < row.level),
      ArrowRight: row.isOpen && next !== undefined && next.level > row.level ? next : undefined,
    }[event.key]
    if (to !== undefined) this.#go(keyOf(to), true)
    else if (row.left > 0 && (event.key === 'Enter' || event.key === ' ')) this.#showMore(row.path)
    else if (event.key === 'ArrowRight' && !row.isOpen && row.left === 0) this.#fold(row.path, true)
    else if (event.key === 'ArrowLeft' && row.isOpen) this.#fold(row.path, false)
    else if (event.key === 'Enter' || event.key === ' ') this.#fold(row.path, !row.isOpen)
    else return
    event.preventDefault()
  }
}

function makeRow({ level, name, left }: Row): { readonly element: HTMLElement; update(row: Row): void } {
  const twisty = h('span', { class: 'twisty', 'aria-hidden': 'true' })
  const label = h('span', { class: left > 0 ? 'soft' : '' }, name)
  const ephemeral = h('span', { class: 'tag' }, 'ephemeral')
  const count = h('span', { class: 'tag plain' })
  const element = h('div', { role: 'treeitem', 'aria-level': level }, twisty, label, ephemeral, count)
  element.style.setProperty('--level', String(level - 1))
  return {
    element,
    update(row) {
      setText(label, row.name)
      setText(twisty, row.count > 0 ? '▸' : '')
      setText(count, row.count.toLocaleString('en'))
      count.hidden = row.count === 0
      ephemeral.hidden = !row.isEphemeral
      element.setAttribute('aria-selected', String(row.isAt))
      element.tabIndex = row.isAt ? 0 : -1
      if (row.count > 0) element.setAttribute('aria-expanded', String(row.isOpen))
      else element.removeAttribute('aria-expanded')
    },
  }
}
