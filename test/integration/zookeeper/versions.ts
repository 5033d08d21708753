import { equal, rejects } from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { VERSION } from '../../../src/base/build.ts'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import type { Keeper } from '../../../src/index.ts'
import { nextVersionLib } from '../../fixtures/next-version.ts'
import { builtPackage } from '../../fixtures/prebuilt.ts'
import type { Report } from '../../fixtures/report.ts'
import { HOST, startApache } from './servers.ts'

type Library = Awaited<ReturnType<typeof builtPackage>>

const PATIENCE = { timeout: 60_000 }
const OUTDATED = { code: 'UpdateNeeded', message: /needs a newer release/ }

async function nextPackage(): Promise<Library> {
  const lib = await nextVersionLib()
  const load = (name: string) => import(pathToFileURL(join(lib, name)).href)
  return { ...(await load('index.js')), ...(await load('node.js')) }
}

const versionOf = async (keeper: Keeper): Promise<number> =>
  Number(textOrEmpty((await keeper.getData('/tk/version')).data))

export const versions = (report: Report): Promise<void> =>
  report.check('a newer keeper ends an older one, which requeues its task and cannot open again', async () => {
    const today = await builtPackage()
    const next = await nextPackage()
    const apache = await startApache()
    const keepers: Keeper[] = []
    const open = async ({ Keeper, nodeHost }: Library): Promise<Keeper> => {
      const server = `${HOST}:${apache.port}`
      const keeper = await Keeper.open({ ensemble: 'app', server, host: await nodeHost(), onNotice() {} })
      keepers.push(keeper)
      return keeper
    }
    try {
      const older = await open(today)
      await older.create('/own')
      equal(await older.exists('/tk/version'), null)
      const queue = older.queue('work')
      const runs = new EventTarget()
      const started = once(runs, 'started', { signal: AbortSignal.timeout(PATIENCE.timeout) })
      const worker = await queue.worker({
        hang: async (_, { signal }) => {
          runs.dispatchEvent(new Event('started'))
          await once(signal, 'abort')
          throw signal.reason
        },
      })
      const task = await queue.add('hang', null, { retry: 0, maxCrashes: 0 })
      await started
      equal(await versionOf(older), VERSION)
      const hold = await older.locks.acquire('one')
      const ends = [task.result(PATIENCE), worker.ended].map((wait) => rejects(wait, OUTDATED))

      const newer = await open(next)
      await newer.locks.acquire('one', PATIENCE)
      await Promise.all(ends)
      equal(hold.signal.aborted, true)
      equal(await versionOf(newer), VERSION + 1)
      await rejects(older.create('/late'), OUTDATED)
      await rejects(open(today), OUTDATED)
      await newer.queue('work').worker({ hang: () => 'requeued' })
      equal(await newer.queue('work').handle('hang', task.id).result(PATIENCE), 'requeued')
    } finally {
      for (const keeper of keepers) await keeper.close()
      await apache.kill()
    }
  })
