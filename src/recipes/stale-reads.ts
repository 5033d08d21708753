// A hook cannot know when the handlers that began under its lost hold have ended, and a page cannot
// tell their writes from those of new ones. But it knows what they have read. So when the hook ends
// its section, the nodes that were last read in that section stay fenced.
import type { Zxid } from '../base/zxid.ts'
import type { FencedSection } from '../client/fence.ts'
import { LockLostError, type LossCause } from './hold.ts'

/** The hold, as an error names it. */
interface Lost {
  readonly what: string
  readonly loss: LossCause
}

/** Refuses a blind write to a node that has changed since the program read it under a lost hold. */
export class StaleReads implements FencedSection {
  readonly path: string
  readonly state = 'abandoned'
  readonly #section: FencedSection
  readonly #paths: Set<string>
  readonly #lost: Lost
  readonly #ended = new AbortController()

  constructor(section: FencedSection, paths: Iterable<string>, lost: Lost) {
    this.path = section.path
    this.#section = section
    this.#paths = new Set(paths)
    this.#lost = lost
  }

  /** Joins the keeper's sections, until all nodes have been read again or the signal aborts. */
  protect(sections: Set<FencedSection>, signal: AbortSignal): void {
    if (this.#paths.size === 0 || signal.aborted) return
    sections.add(this)
    this.#ended.signal.addEventListener('abort', () => sections.delete(this))
    signal.addEventListener('abort', () => this.#ended.abort(), { signal: this.#ended.signal })
  }

  concerns(paths: readonly string[]): boolean {
    return paths.some((path) => this.#paths.has(path))
  }

  noteRead(path: string): void {
    this.#paths.delete(path)
    if (this.#paths.size === 0) this.#ended.abort()
  }

  /** There is no hold left whose release could wait. */
  retain(): () => void {
    return () => undefined
  }

  wrote(paths: readonly string[], zxid: Zxid): void {
    this.#section.wrote(paths, zxid, 'unguarded')
  }

  owns(path: string, mzxid: Zxid): boolean {
    return !this.#paths.has(path) || this.#section.owns(path, mzxid)
  }

  refusal(): Error {
    const { what, loss } = this.#lost
    const message = `The write was refused, because this page last read its node under ${what}, which it then lost (${loss}), and the node has changed since. Read the data again, or pass a version.`
    return Object.assign(new LockLostError(what, loss), { message, outcome: 'not-applied' })
  }
}
