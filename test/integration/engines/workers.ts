// The stories of a keeper in a dedicated worker and in a service worker.
import { deepEqual, equal } from 'node:assert/strict'
import { WORKER_CONTROL } from '../../browser/worker-scripts.ts'
import type { Play, Story } from './play.ts'

const WORK = `(async () => {
  self.keeper = await tabkeeper.Keeper.open({ ensemble: ENSEMBLE, host: tabkeeper.workerHost() })
  await keeper.queue('work').worker({ shout: async (file) => new Blob([await file.text(), '!']) })
  return 'working'
})()`

/** The worker joins a page and runs its task. Then it continues alone, from a new keeper. */
async function shareWithWorker(play: Play, kind: 'dedicated' | 'service'): Promise<string | undefined> {
  const [page] = await play.pages(1)
  if (kind === 'service' && !(await page.do(() => 'serviceWorker' in navigator))) return 'no, it has none'
  const run = (code: string): Promise<unknown> => page.do((_, script) => new Function(script)(), code)
  const inWorker = (code: string): Promise<unknown> => run(`return inWorker(${JSON.stringify(code)})`)
  const work = WORK.replace('ENSEMBLE', JSON.stringify(await page.do(({ ensemble }) => ensemble)))
  await run(`${WORKER_CONTROL}; return startWorker('${kind}', 'worker-keeper.js').then(() => null)`)
  equal(await inWorker(work), 'working')
  const shouted = await page.do(async (keeper) => {
    const task = await keeper.queue('work').add('shout', new Blob(['hello']))
    const text = await ((await task.result()) as Blob).text()
    await keeper.cell('said').set(text)
    await keeper.close()
    return text
  })
  equal(shouted, 'hello!')
  await inWorker('keeper.close().then(() => null)')
  equal(await inWorker(work), 'working')
  const last = "keeper.cell('said').get().then(async ({ value }) => (await keeper.close(), [value, troubles]))"
  deepEqual(await inWorker(last), ['hello!', []])
  await run('return navigator.serviceWorker?.getRegistration().then((found) => found?.unregister() ?? null) ?? null')
  return undefined
}

export const WORKER_STORIES: Readonly<Record<string, Story>> = {
  'A dedicated worker opens a keeper': (play) => shareWithWorker(play, 'dedicated'),
  'A service worker opens a keeper': (play) => shareWithWorker(play, 'service'),
}
