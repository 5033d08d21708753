// The queue is the only store of unsent changes. Each change is a task, and its document is its
// group.
import type { Handlers, Keeper, TaskQueue, TaskType } from 'tabkeeper'
import { Api } from './api.ts'

interface Changes {
  readonly edit: TaskType<{ readonly doc: string; readonly text: string }, void>
  readonly attach: TaskType<{ readonly doc: string; readonly file: File }, void>
}

export type Outbox = TaskQueue<Changes>
export type ChangeName = keyof Changes

export const ensembleOf = (user: string): string => `outbox-${user.toLowerCase()}`

/** Configures the queue before any worker starts, so that no change is sent out of order. */
export async function openOutbox(keeper: Keeper): Promise<Outbox> {
  const outbox = keeper.queue<Changes>('outbox')
  await outbox.configure({ eachGroup: { ordered: true }, keep: 0 })
  return outbox
}

/** The lock keeps a change of another tab from overtaking a file that is still being stored. */
export const addChange = <K extends ChangeName>(outbox: Outbox, name: K, change: Changes[K]['in']) =>
  navigator.locks.request(`outbox: ${change.doc}`, () =>
    outbox.add(name, change, {
      group: change.doc,
      retry: { max: Number.POSITIVE_INFINITY, backoff: { max: 15_000 } },
      // A killed browser counts as a crash, and a long upload may outlive many.
      maxCrashes: 1000,
    }),
  )

export function handlersFor(outbox: Outbox, user: string): Handlers<Changes> {
  const api = new Api(user, (ms) => outbox.pause({ for: ms }))
  return {
    edit: (change, context) => api.send(change, context),
    async attach({ doc, file }, context) {
      const upload = await api.upload(file, context)
      await api.send({ doc, text: file.name, upload }, context)
    },
  }
}
