// A service worker that runs the jobs' tasks. Each message starts it, and is answered with what it
// has to report.
import { Keeper, workerHost } from '../../../../src/service-worker/index.ts'
import { file, short } from './handlers.ts'

const lines: string[] = []
addEventListener('error', ({ message }) => lines.push(`Uncaught: ${message}`))
addEventListener('unhandledrejection', ({ reason }) => lines.push(`Uncaught: ${reason}`))
addEventListener('message', ({ ports }) => ports[0]?.postMessage(lines.splice(0)))

const counted =
  <A extends unknown[], R>(handler: (...given: A) => Promise<R>) =>
  (...given: A): Promise<R> =>
    handler(...given).finally(() => lines.push('finished'))

async function work(): Promise<void> {
  const keeper = await Keeper.open({
    ensemble: 'jobs',
    host: workerHost(),
    onNotice: ({ code, message }) => lines.push(`${code}: ${message}`),
  })
  const worker = await keeper.queue('work').worker({ file: counted(file), short: counted(short) }, { slots: 2 })
  await worker.ended
}
work().catch((error: unknown) => lines.push(`Ended: ${error}`))
