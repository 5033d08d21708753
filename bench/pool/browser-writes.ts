import type { Tab } from '../../test/integration/devices/device.ts'
import { percentile } from '../report.ts'

type Here = Window & { stopWriting(): Promise<readonly number[]> }

/**
 * Lets the tab write a small node three times a second. The returned function ends that, and
 * resolves with the writes' 95th percentile, in milliseconds.
 */
export async function startWrites(tab: Tab): Promise<() => Promise<number>> {
  const start = async (path: string): Promise<void> => {
    await window.keeper.create(path, null, { ifMissing: true })
    const times: Promise<number>[] = []
    const timer = setInterval(() => {
      const began = performance.now()
      const took = (): number => performance.now() - began
      times.push(window.keeper.setData(path, 'x').then(took, took))
    }, 333)
    const stopWriting = (): Promise<readonly number[]> => {
      clearInterval(timer)
      return Promise.all(times)
    }
    Object.assign(window, { stopWriting })
  }
  await tab.evaluate(start, `/${tab.device}`)
  return async () => {
    const times = await tab.evaluate(() => (window as unknown as Here).stopWriting())
    return percentile(
      times.toSorted((a, b) => a - b),
      0.95,
    )
  }
}
