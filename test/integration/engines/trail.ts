// Detects a test that hangs, and shows where.
import type { Browser } from './browser.ts'

/** A story that takes longer hangs. On busy cores, starting a second Firefox can take a minute. */
const PATIENCE_MS = Number(process.env['PATIENCE_MS'] ?? 180_000)
const LINES_KEPT = 150

export async function within<T>(promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`It took more than ${PATIENCE_MS / 1000} s.`)), PATIENCE_MS)
  })
  return await Promise.race([promise, late]).finally(() => clearTimeout(timer))
}

/** Records a test's steps and its pages' debug log outside the browser, which may stop answering. */
export class Trail {
  readonly #pending = new Set<{ readonly what: string }>()
  readonly #lines: string[] = []

  readonly log = (line: string): void => {
    if (this.#lines.push(`${(performance.now() / 1000).toFixed(1)} ${line.slice(0, 300)}`) > LINES_KEPT)
      this.#lines.shift()
  }

  step<T>(what: string, work: Promise<T>): Promise<T> {
    const step = { what }
    this.log(`STEP ${what}`)
    this.#pending.add(step)
    return work.finally(() => this.#pending.delete(step))
  }

  /** Returns the steps that have not ended and the end of the log, and forgets both. */
  report(): string {
    const steps = [...this.#pending].map(({ what }) => `It waits in this step: ${what}`)
    this.#pending.clear()
    return [...steps, 'The end of the debug log:', ...this.#lines.splice(0)].join('\n')
  }

  /** Returns the browser with all of its calls recorded as steps. */
  follow(browser: Browser, name: string): Browser {
    let tabs = 0
    browser.onlog = (line) => this.log(`${name}: ${line}`)
    return {
      ...browser,
      close: () => this.step(`${name} closes`, browser.close()),
      tab: async () => {
        const title = `${name}, tab ${++tabs}`
        const tab = await this.step(`${title} opens`, browser.tab())
        return {
          goto: (url) => this.step(`${title} goes to ${url}`, tab.goto(url)),
          reload: () => this.step(`${title} reloads`, tab.reload()),
          back: () => this.step(`${title} goes back`, tab.back()),
          setLifecycle: tab.setLifecycle,
          run: (script) => this.step(`${title} runs ${script}`, tab.run(script)),
          close: () => this.step(`${title} closes`, tab.close()),
        }
      },
    }
  }
}
