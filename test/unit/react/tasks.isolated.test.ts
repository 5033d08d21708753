import { afterEach, beforeEach, expect, test } from 'vitest'
import { useTask } from '../../../src/react/index.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})
afterEach(() => stage.close())

test('a task shows its progress on a page that knows only its id, and then its result', async () => {
  await stage.tabs.dispatch()
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const page = await stage.show(b, (id: string | null) => useTask<string>('jobs', id), null)
  expect(page.now).toEqual({ report: null, result: undefined, isPending: true, error: null })

  let go: () => void = () => undefined
  const work = (name: string, { progress }: { progress: (value: unknown) => void }): Promise<string> => {
    progress({ done: 1, of: 2 })
    return new Promise((resolve) => {
      go = () => resolve(`hello ${name}`)
    })
  }
  await stage.until(a.queue('jobs').worker({ greet: work }))
  const task = await stage.until(a.queue('jobs').add('greet', 'world'))
  await page.rerender(task.id)
  await stage.pass(2000)
  expect(page.now).toMatchObject({ report: { state: 'running', progress: { done: 1, of: 2 } }, result: undefined })
  go()
  await stage.pass(2000)
  expect(page.now).toMatchObject({ report: { state: 'done' }, result: 'hello world', isPending: false, error: null })
  // The result stays when retention deletes the task.
  await stage.until(a.delete(new QueuePaths('jobs').record(task.id)))
  await stage.pass()
  expect(page.now).toMatchObject({ result: 'hello world', error: null })
})

test('`error` reports why a task failed, or that it does not exist', async () => {
  await stage.tabs.dispatch()
  const a = await stage.keeper()
  const fail = (): never => {
    throw new Error('no such address')
  }
  await stage.until(a.queue('jobs').worker({ send: fail }))
  const task = await stage.until(a.queue('jobs').add('send', null))
  const page = await stage.show(a, (id: string) => useTask('jobs', id), task.id)
  await stage.pass(2000)
  expect(page.now).toMatchObject({ report: { state: 'failed' }, error: { code: 'TaskFailed' } })
  await page.rerender('nothing')
  expect(page.now).toMatchObject({ report: null, isPending: false, error: { code: 'NoNode' } })
})
