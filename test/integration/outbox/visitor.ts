import { setTimeout as sleep } from 'node:timers/promises'
import type { Tab } from '../engines/browser.ts'

/** Polls until `read` returns a match, and otherwise throws with the last value. */
export async function until(read: () => unknown, pattern = /^true$/): Promise<void> {
  for (const deadline = Date.now() + 45_000; ; await sleep(100)) {
    const value = String(await read())
    if (pattern.test(value)) return
    if (Date.now() > deadline) throw new Error(`Expected ${pattern}, but found: ${value}`)
  }
}

/** Operates the example's controls with scripts, which is all that the three drivers share. */
export class Visitor {
  readonly tab: Tab

  constructor(tab: Tab) {
    this.tab = tab
  }

  sees(pattern: RegExp, selector = '#pending'): Promise<void> {
    return until(() => this.tab.run(`document.querySelector('${selector}')?.textContent`), pattern)
  }

  /** Clicks the first enabled button with this text, once there is one. */
  click(label: string): Promise<void> {
    return until(() =>
      this.tab.run(`(() => {
        const button = [...document.querySelectorAll('button:enabled')].find((one) => one.textContent === '${label}')
        button?.click()
        return button !== undefined || document.body.textContent
      })()`),
    )
  }

  async #fill(selector: string, value: string): Promise<void> {
    await this.sees(/Attach files/, 'main')
    // React ignores a value that is assigned through the element's own setter.
    await this.tab.run(`(() => {
      const field = document.querySelector('${selector}')
      Reflect.set(Object.getPrototypeOf(field), 'value', ${JSON.stringify(value)}, field)
      field.dispatchEvent(new Event('change', { bubbles: true }))
    })()`)
  }

  async save(doc: string, text: string): Promise<void> {
    await this.#fill('select', doc)
    await this.#fill('textarea', text)
    await this.click('Save')
    await until(() => this.tab.run(`document.querySelector('textarea').value === '' || document.body.textContent`))
  }

  /** Attaches a file whose byte `i` is `i % 251`. */
  async attach(doc: string, name: string, size: number): Promise<void> {
    await this.#fill('select', doc)
    await this.tab.run(`(() => {
      const transfer = new DataTransfer()
      transfer.items.add(new File([new Uint8Array(${size}).map((_, i) => i % 251)], '${name}'))
      const input = document.querySelector('[type=file]')
      input.files = transfer.files
      input.dispatchEvent(new Event('change', { bubbles: true }))
    })()`)
  }
}
