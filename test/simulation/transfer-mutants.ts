import type { Mutant } from './mutant.ts'

/** `file` is the module's path in `src`, and that of its test in `test/unit`. */
const broken = (file: string, name: string, why: string, find: string, replace: string): Mutant => ({
  name: `transfer-${name}`,
  why,
  harness: 'test',
  budget: 1,
  shownBy: file,
  edits: [{ file: `src/${file}.ts`, find, replace }],
})

/** One for each rule by which a transfer tells a busy CPU from the network, and sizes its frames. */
export const TRANSFER_MUTANTS: readonly Mutant[] = [
  broken(
    'files/send-window',
    'halves-in-doubt',
    'a few late frames halve the window',
    'isQueue ? 0.5 : KEPT_IN_DOUBT',
    '0.5',
  ),
  broken(
    'files/send-window',
    'doubts-many-frames',
    'a fast link keeps a long queue for half a second',
    'this.#lateFrames >= LATE_FRAMES ||',
    '',
  ),
  broken(
    'files/send-window',
    'doubts-for-long',
    'a link that has become slow keeps its large window',
    '|| now - this.#lateSince >= LATE_FOR',
    '',
  ),
  broken(
    'files/send-window',
    'large-frames-on-slow-links',
    'a write waits behind a large frame on a slow link',
    '(this.#bytes * FRAME_MS) / base',
    'this.#bytes / 4',
  ),
  broken(
    'files/send-window',
    'large-frames-through-a-page',
    'the round trip to a bridging page counts as a fast line',
    '|| base < 4 * FRAME_MS',
    '',
  ),
  broken(
    'files/send-window',
    'late-across-a-pause',
    'two late frames around a pause halve the window',
    'if (now - base - delay > this.#sampledAt) this.#lateFrames = 0',
    '',
  ),
  broken(
    'transport/striped-channel',
    'lanes-for-a-starved-cpu',
    'a backlog that keeps clearing opens lanes',
    'main: 4 / 5',
    'main: 1 / 2',
  ),
  broken(
    'transport/striped-channel',
    'lanes-for-a-large-frame',
    'one large frame counts as a backlog',
    'Math.max(this.#frameBytes, BACKLOG_SHARE',
    'Math.max(LIMITS.frameBytesMax, BACKLOG_SHARE',
  ),
]
