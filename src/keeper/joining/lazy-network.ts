// This is separate from lazy.ts to avoid an import cycle: the modules that lazy.ts imports
// dynamically use it.
import { loadChunk } from '../load-chunk.ts'

/**
 * Loads the code for ensembles that have a secret or may have members in other browsers, and for
 * the option `iceServers`.
 */
export const networkChunk = (): Promise<typeof import('./network-chunk.ts')> =>
  loadChunk('signaling', import('./network-chunk.ts'))
