// The handlers of the jobs. They run in pages, in Web Workers and at the guest.
import type { TaskContext } from '../../../../src/index.ts'

export interface Shared {
  readonly job: string
  readonly model: Blob
  /** How long most items of a job with files take, in milliseconds. */
  readonly fileMs: number
}

export interface Answer {
  readonly value: Blob | string
  /** The node that was committed together with this result. Null at a guest, which commits nothing. */
  readonly receipt: string | null
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Each run commits a node of its own, so an item that completes twice leaves two. */
function answer(value: Answer['value'], context: TaskContext): Answer {
  if (context.worker === 'guest') return { value, receipt: null }
  const receipt = `${context.index}-${crypto.randomUUID().slice(0, 8)}`
  context.alsoCommit([{ op: 'create', path: `/receipts/${(context.shared as Shared).job}/${receipt}` }])
  return { value, receipt }
}

export async function file(photo: Blob, context: TaskContext): Promise<Answer> {
  await pause(context.index === 20 ? 2000 : (context.shared as Shared).fileMs)
  const end = await (context.shared as Shared).model.slice(-1).text()
  return answer(new Blob([await photo.arrayBuffer(), end]), context)
}

export async function short(text: string, context: TaskContext): Promise<Answer> {
  await pause(context.index === 100 ? 500 : 4)
  return answer(`${text}!`, context)
}
