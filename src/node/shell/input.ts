import { type Readable, Transform, type TransformCallback } from 'node:stream'
import { KeeperError } from '../../base/errors.ts'

/** A terminal, a pipe or a file. */
export interface ShellInput extends Readable {
  readonly isTTY?: boolean
  setRawMode?(isRaw: boolean): unknown
}

/**
 * Pipes the input into a stream of text for readline, whose own decoder would silently replace
 * invalid bytes. That stream fails with BadArguments if the input is not UTF-8.
 */
export function decodedInput(input: ShellInput): Transform {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const decode = (bytes: Uint8Array | undefined, done: TransformCallback): void => {
    let text: string
    try {
      text = decoder.decode(bytes, { stream: bytes !== undefined })
    } catch (cause) {
      const message = 'the input is not UTF-8, so the rest of it was not run: save it as UTF-8'
      return done(new KeeperError('BadArguments', message, { cause }))
    }
    done(null, text)
  }
  const text = new Transform({
    transform: (bytes, _, done) => decode(bytes, done),
    flush: (done) => decode(undefined, done),
  })
  input.on('error', (error) => text.destroy(error))
  // Line editing needs a terminal's raw mode, which readline sets through its input.
  return Object.assign(input.pipe(text), { setRawMode: (isRaw: boolean) => input.setRawMode?.(isRaw) })
}
