/**
 * The keeper loads its lazy chunks through this file. A *chunk* is code that bundlers put into a
 * separate file, which a page downloads with a dynamic `import()` when it needs it. Its entry point
 * is a file named `*-chunk.ts`, or a single module that few pages need.
 */
import { loadChunk } from './load-chunk.ts'

export { networkChunk } from './joining/lazy-network.ts'
export { loadChunk, untilWorthRetrying } from './load-chunk.ts'

/** Loads the code that is not needed to open a keeper, but may be needed afterwards. */
export const backgroundChunk = (): Promise<typeof import('./background-chunk.ts')> =>
  loadChunk('keepers', import('./background-chunk.ts'))

/**
 * Loads both ends of the file transfer between a thin client (a page without a replica) and the
 * member that serves it.
 */
export const clientFilesChunk = (): Promise<typeof import('./clients/client-files-chunk.ts')> =>
  loadChunk('files', import('./clients/client-files-chunk.ts'))

/**
 * Loads the code for *guests*, untrusted pages that run tasks without joining the ensemble. Both a
 * guest and the member that sends it tasks need it.
 */
export const guestsChunk = (): Promise<typeof import('./guests/guests-chunk.ts')> =>
  loadChunk('guests', import('./guests/guests-chunk.ts'))
