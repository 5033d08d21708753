import { Client } from '../../../src/client/client.ts'
import { FileHost } from '../../../src/files/host.ts'
import { filesBehind, serveFiles } from '../../../src/files/port.ts'
import { Dispatcher } from '../../../src/tasks/dispatcher/dispatcher.ts'
import { watchQueues } from '../../../src/tasks/dispatcher/watch-queues.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { UnfitError } from '../../../src/tasks/worker/unfit-error.ts'

/** The code that a simulated tab runs. */
export interface Release {
  readonly Client: Pick<typeof Client, 'connect'>
  readonly Dispatcher: typeof Dispatcher
  readonly FileHost: typeof FileHost
  readonly filesBehind: typeof filesBehind
  readonly serveFiles: typeof serveFiles
  readonly TaskQueue: typeof TaskQueue
  readonly UnfitError: typeof UnfitError
  readonly watchQueues: typeof watchQueues
}

export const TODAY: Release = {
  Client,
  Dispatcher,
  FileHost,
  filesBehind,
  serveFiles,
  TaskQueue,
  UnfitError,
  watchQueues,
}

// The path is not a literal, because the generated file has no types.
const load = (release: string): Promise<Release> =>
  import(new URL(`../../fixtures/releases/${release}/tasks.js`, import.meta.url).href)

export const RELEASE_0_3 = await load('0.3')
export const RELEASE_0_4 = await load('0.4')
export const RELEASE_0_5 = await load('0.5')
