/**
 * The keeper loads its lazy chunks through this file. A chunk is a file named `*-chunk.ts`, or a
 * single module that few pages need.
 */
import { loadChunk } from './load-chunk.ts'

export { networkChunk } from './joining/lazy-network.ts'
export { loadChunk, untilWorthRetrying } from './load-chunk.ts'

/** Loads the code that is not needed to open a keeper, but may be needed afterwards. */
export const backgroundChunk = (): Promise<typeof import('./background-chunk.ts')> =>
  loadChunk('keepers', import('./background-chunk.ts'))

/** Loads both ends of the file transfer between a thin client and the member that serves it. */
export const clientFilesChunk = (): Promise<typeof import('./clients/client-files-chunk.ts')> =>
  loadChunk('files', import('./clients/client-files-chunk.ts'))

/** Loads the code of a guest's page, and of a page that serves guests. */
export const guestsChunk = (): Promise<typeof import('./guests/guests-chunk.ts')> =>
  loadChunk('guests', import('./guests/guests-chunk.ts'))
