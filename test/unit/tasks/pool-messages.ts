// Messages for fake Web Workers, in today's protocol.
import { toPageText } from '../../../src/task-model/values/page-text.ts'
import type { FromPool } from '../../../src/task-worker/pool-message.ts'

/** `Required` makes the compiler ask for any feature that `serveTasks` announces in the future. */
export const readyMessage = (...names: string[]): Required<Extract<FromPool, { readonly kind: 'ready' }>> => ({
  kind: 'ready',
  names,
  tellsEnd: true,
  knowsJobs: true,
  knowsItems: true,
})

export const doneMessage = (output: unknown): Extract<FromPool, { readonly kind: 'done' }> => ({
  kind: 'done',
  output: toPageText('result', output),
  isText: true,
  also: [],
  files: [],
  results: [],
})
