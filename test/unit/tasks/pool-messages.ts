// Messages for fake Web Workers.
import { VERSION } from '../../../src/base/build.ts'
import { toPageText } from '../../../src/task-model/values/page-text.ts'
import type { FromPool } from '../../../src/task-worker/runners/pool-message.ts'

export const readyMessage = (...names: string[]): Extract<FromPool, { readonly kind: 'ready' }> => ({
  kind: 'ready',
  names,
  version: VERSION,
})

export const doneMessage = (output: unknown): Extract<FromPool, { readonly kind: 'done' }> => ({
  kind: 'done',
  output: toPageText('result', output),
  also: [],
  files: [],
  results: [],
})
