type Attributes = Readonly<Record<string, string | number | boolean | null>>

/** The element with this id in index.html. */
export function byId<T extends Element>(id: string, type: new () => T): T {
  const found = document.getElementById(id)
  if (!(found instanceof type)) throw new Error(`index.html has no ${type.name} with the id ${id}`)
  return found
}

function fill<T extends Element>(element: T, attributes: Attributes, children: readonly (Node | string)[]): T {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== null && value !== false) element.setAttribute(name, value === true ? '' : String(value))
  }
  element.append(...children)
  return element
}

/** Makes an element. Its text is always text, never markup. */
export const h = <K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): HTMLElementTagNameMap[K] => fill(document.createElement(tag), attributes, children)

export const svg = <K extends keyof SVGElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): SVGElementTagNameMap[K] => fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children)

/** Sets an element's text if it differs. Setting the same text again would cost a repaint. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text
}

export type Action = (click: MouseEvent) => unknown

/** Calls `act` when a button is pressed, and `failed` with the error if that fails. */
export function onPress(button: HTMLButtonElement, act: Action, failed: (error: unknown) => void): void {
  button.addEventListener('click', (click) => {
    try {
      Promise.resolve(act(click)).catch(failed)
    } catch (error) {
      failed(error)
    }
  })
}

/** `A`, `A and B`, `A, B and C`. */
export const listed = (words: readonly string[]): string =>
  words.length < 2 ? (words[0] ?? '') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`

export const plural = (count: number, word: string): string => `${count} ${word}${count === 1 ? '' : 's'}`

export const saying = (error: unknown): string => (error instanceof Error ? error.message : String(error))

export const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
