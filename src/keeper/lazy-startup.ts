// This is separate from lazy.ts to avoid an import cycle: the startup chunk uses that file.
import { loadChunk } from './load-chunk.ts'

/** Loads the code that every keeper runs once it is open. */
export const startupChunk = (): Promise<typeof import('./startup-chunk.ts')> =>
  loadChunk('keepers', import('./startup-chunk.ts'))
