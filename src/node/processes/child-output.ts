// Passes the output of a child process on to the streams of this process. If the child inherited a
// pipe, a reader that goes away would end its programs with SIGPIPE, and output that waits for a
// slow reader would be lost when the child is killed.
import type { ChildProcess } from 'node:child_process'
import { fstatSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { swallow } from '../../base/debug.ts'

/** How long a program that has left the child's process group may still print, in milliseconds. */
const READ_AFTER_EXIT = 1000
/** Output is dropped while this many bytes wait for a stalled reader. */
const BUFFERED_MAX = 64 * 1024 * 1024

/** Returns the `stdio` of a child for this descriptor. A terminal or a file is inherited. */
export function stdioOf(descriptor: 1 | 2): 'pipe' | 'inherit' {
  const stats = fstatSync(descriptor)
  return stats.isFIFO() || stats.isSocket() ? 'pipe' : 'inherit'
}

/** Like `console.log`, this never waits for the reader, so a slow one cannot time a task out. */
export function forwardOutput(child: ChildProcess): void {
  const forward = (from: Readable, to: NodeJS.WriteStream): void => {
    // The callback precedes the event `error`, which would end this process without a listener.
    const written = (error?: Error | null): void => {
      if (error && !to.listeners('error').includes(ignore)) to.once('error', ignore)
    }
    let isDropping = false
    from.on('error', ignore).on('data', (chunk) => {
      const isFull = to.writableLength > BUFFERED_MAX
      if (!isFull) to.write(chunk, written)
      else if (!isDropping) to.write('\ntabkeeper: output was dropped here, because its reader stalled\n', written)
      isDropping = isFull
    })
    child.once('exit', () => setTimeout(() => from.destroy(), READ_AFTER_EXIT).unref())
  }
  if (child.stdout) forward(child.stdout, process.stdout)
  if (child.stderr) forward(child.stderr, process.stderr)
}

const ignore = swallow()
