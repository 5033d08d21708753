type Attributes = Readonly<Record<string, string | number | boolean | null | ((event: never) => void)>>

/**
 * Creates an element. String children become text nodes, never markup. An attribute whose value is
 * a function becomes a listener for the event of that name. Do not pass `style`, which a strict
 * Content Security Policy blocks.
 */
export function h<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly (Node | string)[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name, value as EventListener)
    else if (value !== null && value !== false) element.setAttribute(name, value === true ? '' : String(value))
  }
  element.append(...children)
  return element
}

/** Sets the text if it differs, so that a selection in it survives. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text
}

interface Row<T> {
  readonly element: HTMLElement
  update(item: T): void
}

/**
 * A keyed list: renders one element for each key, and reuses it when the list changes, so that
 * focus and expanded state survive.
 */
export class Rows<T> {
  readonly #list: HTMLElement
  readonly #keyOf: (item: T) => string
  readonly #make: (item: T) => Row<T>
  readonly #rows = new Map<string, Row<T>>()
  #keys: readonly string[] = []

  constructor(list: HTMLElement, keyOf: (item: T) => string, make: (item: T) => Row<T>) {
    this.#list = list
    this.#keyOf = keyOf
    this.#make = make
  }

  /** The keys of the rows, in the order in which they are shown. */
  get keys(): readonly string[] {
    return this.#keys
  }

  show(items: readonly T[]): void {
    this.#keys = items.map(this.#keyOf)
    const keys = new Set(this.#keys)
    for (const [key, { element }] of this.#rows) {
      if (keys.has(key)) continue
      element.remove()
      this.#rows.delete(key)
    }
    items.forEach((item, at) => {
      const key = this.#keyOf(item)
      const row = this.#rows.get(key) ?? this.#make(item)
      this.#rows.set(key, row)
      row.update(item)
      const there = this.#list.children[at]
      if (there !== row.element) this.#list.insertBefore(row.element, there ?? null)
    })
  }
}

type Fact = readonly [term: string, words: string]

/** A description list (`dl`) of labels and their values. */
export class Facts {
  readonly element = h('dl', { class: 'facts' })
  readonly #rows = new Rows<Fact>(
    this.element,
    ([term]) => term,
    ([term]) => {
      const words = h('dd')
      return { element: h('div', {}, h('dt', {}, term), words), update: ([, now]) => setText(words, now) }
    },
  )

  show(facts: readonly Fact[]): void {
    this.#rows.show(facts)
  }
}
