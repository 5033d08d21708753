import { afterEach, expect, test, vi } from 'vitest'
import { VERSION } from '../../../../src/base/build.ts'
import type { TaskContext, TaskType } from '../../../../src/task-model/task-types.ts'
import { fromText } from '../../../../src/task-model/values/value-text.ts'
import type { FromPool, ToPool } from '../../../../src/task-worker/runners/pool-message.ts'
import { serveTasks } from '../../../../src/task-worker/runners/serve-tasks.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'

afterEach(() => vi.unstubAllGlobals().unstubAllEnvs())

/** This thread as a Web Worker: its messages, and a function that sends it one. */
function scope(): { readonly said: FromPool[]; readonly tell: (order: ToPool) => Promise<void> } {
  const inside = new EventTarget()
  const said: FromPool[] = []
  vi.stubGlobal('postMessage', (message: FromPool) => said.push(structuredClone(message)))
  vi.stubGlobal('close', () => {})
  vi.stubGlobal('addEventListener', inside.addEventListener.bind(inside))
  const tell = async (data: ToPool): Promise<void> => {
    inside.dispatchEvent(new MessageEvent('message', { data }))
    await new Promise((resolve) => setImmediate(resolve))
  }
  return { said, tell }
}

const order = (id: string): ToPool => {
  const token = { zxid: 1n, path: `/${id}`, version: 0 } as unknown as TaskContext['token']
  return {
    kind: 'run',
    version: VERSION,
    name: 'work',
    input: id,
    id,
    attempt: 0,
    worker: 'w',
    token,
    checkpoint: undefined,
  }
}

test('code that a run has left running cannot report for the next task of its Web Worker', async () => {
  const { said, tell } = scope()
  const contexts: TaskContext[] = []
  serveTasks<{ work: TaskType<string, string> }>({
    work: (id, context) => {
      contexts.push(context)
      if (id === 'fails') throw new Error('bad luck')
      return id === 'goes on' ? new Promise(() => {}) : id
    },
  })
  for (const id of ['ends', 'fails', 'goes on']) await tell(order(id))
  expect(said.map(({ kind }) => kind)).toEqual(['ready', 'done', 'failed'])
  for (const late of contexts.slice(0, 2)) {
    late.progress(1)
    late.log('late')
    await expect(late.saveCheckpoint('foreign')).rejects.toMatchObject({ name: 'RunEndedError', code: 'LeaseLost' })
  }
  expect(said).toHaveLength(3)
  contexts[2]?.log('its own')
  expect(said.at(-1)).toEqual({ kind: 'log', line: 'its own' })
})

test('handlers can be given as in a page', async () => {
  const { said, tell } = scope()
  class Workshop {
    readonly #tool = 'saw'
    work(input: string): string {
      return `${input}: ${this.#tool}`
    }
  }
  serveTasks<{ work: TaskType<string, string> }>(new Workshop())
  await tell(order('wood'))
  expect(said[0]).toMatchObject({ kind: 'ready', names: ['work'] })
  expect(said[1]?.kind).toBe('done')
  expect(() => serveTasks(Promise.resolve({}) as never)).toThrow(/^handlers must be functions/)
})

test('a checkpoint after the end of a run rejects with the reason of that end', async () => {
  const { tell } = scope()
  let context: TaskContext | undefined
  serveTasks<{ work: TaskType<string, string> }>({
    work: (_, given) => {
      context = given
      return new Promise((_, reject) => {
        given.signal.addEventListener('abort', () => reject(given.signal.reason))
      })
    },
  })
  await tell(order('slow'))
  await tell({ kind: 'abort', code: 'Timeout', message: 'too long' })
  await tell(order('next'))
  expect(context?.id).toBe('next')
  await tell({ kind: 'abort', code: 'Cancelled', message: 'enough' })
  await expect(context?.saveCheckpoint(1)).rejects.toMatchObject({ code: 'Cancelled' })
})

test('results arrive as from a handler in the page, and errors name what cannot be sent', async () => {
  const { said, tell } = scope()
  const values: Readonly<Record<string, unknown>> = {
    kept: { when: new Date(0), where: new URL('a:b'), seen: new Map([[1, Number.NaN]]) },
    refused: { close: () => 1 },
  }
  serveTasks({
    work: (id, context) => {
      context.progress(id)
      return values[id]
    },
  })
  for (const id of ['kept', 'refused']) await tell(order(id))
  const [, progress, done, , failed] = said as unknown as readonly { readonly value: string; readonly output: string }[]
  expect(fromText(progress?.value ?? '')).toBe('kept')
  const expected = { when: new Date(0), where: 'a:b', seen: new Map([[1, Number.NaN]]) }
  expect(fromText(done?.output ?? '')).toEqual(expected)
  expect(failed).toMatchObject({
    kind: 'failed',
    failure: { message: expect.stringMatching(/^result.close is a func/) },
  })
})

test('files and large bytes are posted separately, and a progress with a file is refused', async () => {
  const { said, tell } = scope()
  const photo = new File(['pixels'], 'me.jpg')
  const bytes = new Uint8Array(5000).fill(7)
  serveTasks({
    work: (id, context) => {
      if (id === 'progress') context.progress({ photo })
      return { photo, list: [bytes.subarray(1), photo, bytes.subarray(0, 9)] }
    },
  })
  await tell(order('ends'))
  const { output, files } = said[1] as unknown as { readonly output: string; readonly files: readonly unknown[] }
  expect(files).toEqual([expect.any(Blob), bytes.subarray(1)])
  expect(output.length).toBeLessThan(200)
  const arrived = fromText(output, files) as { readonly photo: File; readonly list: readonly unknown[] }
  expect(arrived.list).toEqual([bytes.subarray(1), arrived.photo, bytes.subarray(0, 9)])
  expect(await arrived.photo.text()).toBe('pixels')
  await tell(order('progress'))
  expect(said[2]).toMatchObject({
    kind: 'failed',
    failure: { message: expect.stringContaining('progress.photo is a File') },
  })
})

test.each([
  [VERSION + 1, 'this module with task handlers'],
  [VERSION - 1, 'its page'],
  [undefined, 'its page'],
])('for a page of the version %s, a Web Worker closes itself, and asks to update %s', async (version, older) => {
  const warnings = captureWarnings()
  const { said, tell } = scope()
  const work = vi.fn()
  serveTasks({ work })
  await tell({ ...order('task'), version } as ToPool)
  expect(work).not.toHaveBeenCalled()
  expect(said.map(({ kind }) => kind)).toEqual(['ready', 'closes'])
  expect(warnings).toHaveBeenCalledWith(expect.stringContaining(`Reload or update ${older}:`))
})

test('a Web Worker that closes itself notifies its page', () => {
  const { said } = scope()
  const close = vi.fn()
  vi.stubGlobal('close', close)
  serveTasks({ work: () => 1 })
  expect(said).toMatchObject([{ kind: 'ready', version: VERSION }])
  globalThis.close()
  expect(said).toMatchObject([{ kind: 'ready' }, { kind: 'closes' }])
  expect(close).toHaveBeenCalledOnce()
})

test('in Node, a module of handlers can be imported, with a warning outside a test', () => {
  const warn = captureWarnings()
  vi.stubEnv('NODE_ENV', 'test')
  serveTasks({ work: () => 1 })
  expect(() => serveTasks({ work: 1 } as never)).toThrow(/^handlers must be functions/)
  expect(warn).not.toHaveBeenCalled()
  vi.stubEnv('NODE_ENV', undefined)
  serveTasks({ work: () => 1 })
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('tabkeeper work'))
})

test('a window serves no tasks, but a Web Worker that defines a document does', () => {
  const { said } = scope()
  vi.stubGlobal('document', {})
  serveTasks({ work: () => 1 })
  expect(said).toEqual([])
  vi.stubGlobal('WorkerGlobalScope', class {})
  serveTasks({ work: () => 1 })
  expect(said).toMatchObject([{ kind: 'ready' }])
})
