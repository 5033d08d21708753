import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../../../simulation/random.ts'
import { within } from '../cluster.ts'
import type { Pool } from './pool.ts'

const WAKE = `navigator.serviceWorker.register('/test/integration/nemesis/jobs/service-worker.ts').then(({ active }) =>
  new Promise((resolve) => {
    const { port1, port2 } = new MessageChannel()
    port1.onmessage = ({ data }) => resolve(data)
    active ? active.postMessage(null, [port2]) : resolve([])
  }))`

/** Starts and stops the service worker of the pool's browser, whatever other faults strike. */
export class ServiceWorkerMember {
  /** How many of its runs were reported. Those just before a stop are not. */
  runs = 0
  stops = 0

  /** A call fails if a fault has ended its tab. The next round then uses another one. */
  async play(pool: Pool, seed: number, goesOn: () => boolean): Promise<void> {
    const random = new Random(seed, 'service worker')
    for (let stopAt = 0; goesOn(); await sleep(250)) {
      const page = pool.tabs.at(-1)?.page
      if (page === undefined) continue
      const lines =
        (await within(
          5000,
          page.run(WAKE).catch(() => null),
        )) || []
      for (const line of lines as readonly string[]) {
        if (line === 'finished') this.runs++
        else pool.heard(`ServiceWorker ${line}`)
      }
      if (this.runs === 0 || performance.now() < stopAt) continue
      pool.log('FAULT stop the service worker')
      const stopping = page.stopServiceWorkers?.().then(() => this.stops++)
      await within(5000, Promise.allSettled([stopping]))
      await sleep(random.pick([0, 0, 1000]))
      stopAt = performance.now() + random.int(200, 5000)
    }
  }
}
