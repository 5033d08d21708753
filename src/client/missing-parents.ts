// A session's requests are applied in order, but a `create` that must first create its parents takes
// several requests. Later writes to its node would overtake it, and fail with NoNode. This file sends
// those writes again behind it. A write that succeeds the first time is never delayed.
import { hasCode } from '../base/errors.ts'
import { parentOf } from '../base/paths.ts'
import { unlessAborted } from './abort.ts'

/** A pending `create` with the option `parents`, and the later writes to its node or below it. */
interface Line {
  /** True once a `create` has found its parents missing. */
  isStalled: boolean
  /** Resolves when all writes so far have settled, or have been sent for the last time. */
  sent: Promise<unknown>
  writes: number
}

interface WriteTerms<T> {
  readonly signal: AbortSignal | undefined
  /** For a `create` with `parents`: creates the parents, and then the node. */
  readonly withParents?: (() => Promise<T>) | undefined
}

/** The lines of one session, by path. */
export class MissingParents {
  readonly #lines = new Map<string, Line>()

  /** Calls `send`, which writes to these paths, and calls it again if it has come too early. */
  write<T>(paths: readonly string[], send: () => Promise<T>, terms: WriteTerms<T>): Promise<T> {
    if (this.#lines.size === 0 && terms.withParents === undefined) return send()
    const lines = new Map<string, Line>()
    for (const path of paths) {
      const line = this.#lines.get(path) ?? { isStalled: false, sent: Promise.resolve(), writes: 0 }
      if (terms.withParents !== undefined) this.#lines.set(path, line)
      for (let at = path; at.length > 1; at = parentOf(at)) {
        const found = this.#lines.get(at)
        if (found !== undefined) lines.set(at, found)
      }
    }
    if (lines.size === 0) return send()
    return this.#inLines(lines, paths, send, terms)
  }

  async #inLines<T>(
    byPath: ReadonlyMap<string, Line>,
    paths: readonly string[],
    send: () => Promise<T>,
    { signal, withParents }: WriteTerms<T>,
  ): Promise<T> {
    const lines = [...byPath.values()]
    const earlier = Promise.all(lines.map(({ sent }) => sent))
    let markSent = (): void => undefined
    const sent = new Promise<unknown>((resolve) => {
      markSent = () => resolve(earlier.then(() => undefined))
    })
    for (const line of lines) {
      line.sent = sent
      line.writes++
    }
    const isStalled = (): boolean => lines.some((line) => line.isStalled)
    const own = withParents && byPath.get(paths[0] as string)
    try {
      if (!isStalled()) {
        try {
          return await send()
        } catch (error) {
          if (!hasCode(error, 'NoNode')) throw error
          if (withParents === undefined) await earlier
          if (withParents === undefined && !isStalled()) throw error
        }
      }
      // Only the first `create` of a line holds up the others until it has settled. The rest are
      // pipelined, because the parents exist by then.
      const isFirst = own !== undefined && !own.isStalled
      if (own !== undefined) own.isStalled = true
      await unlessAborted(earlier, signal)
      if (isFirst && withParents !== undefined) return await withParents()
      const again = send()
      markSent()
      return await again.catch((error: unknown) => {
        if (withParents === undefined || !hasCode(error, 'NoNode')) throw error
        return withParents()
      })
    } finally {
      markSent()
      for (const [path, line] of byPath) if (--line.writes === 0) this.#lines.delete(path)
    }
  }
}
