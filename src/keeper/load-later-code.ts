import { lateCode } from './lazy.ts'

/**
 * Code that no page needs to open its keeper. Rejects with UpdateNeeded where it does not arrive.
 */
export const laterCode = (): Promise<typeof import('./background-chunk.ts')> =>
  lateCode('keepers', import('./background-chunk.ts'))
