// Leaves the log of a crashed tab of release 0.7, whose last writes are only in its journal.
import type { Browser } from '../engines/browser.ts'
import { processOf } from '../engines/process.ts'

/** The counter that the older tab increments, and how often. */
export const OLDER_COUNTER = { name: 'older', total: 5 } as const

const OPEN = `import('./0.7/tabkeeper.js').then(({ Keeper }) => Keeper.open({ ensemble: 'day' }))`

/** A journal of two bytes counts as used, which saves a minute's wait. */
const AGE_JOURNAL = `(async () => {
  const keeper = await ${OPEN}
  const folder = await navigator.storage.getDirectory()
  const { ensembleId, replica } = await keeper.inspect()
  await keeper.close()
  window.journal = await folder.getFileHandle('tabkeeper-' + ensembleId + '-' + replica, { create: true })
  await new Blob([new Uint8Array(2)]).stream().pipeTo(await journal.createWritable())
  window.keeper = await ${OPEN}
})()`

const WRITE = `(async () => {
  for (let n = 0; n < ${OLDER_COUNTER.total}; n++) await keeper.counter('${OLDER_COUNTER.name}').add(1)
  return (await journal.getFile()).size
})()`

export async function leaveOlderLog(browser: Browser, url: string): Promise<void> {
  const tab = await browser.tab()
  await tab.goto(`${url}elsewhere.html`)
  await tab.run(AGE_JOURNAL)
  const pid = await processOf(tab)
  if (((await tab.run(WRITE)) as number) <= 2) throw new Error('The tab of 0.7 has not used its journal.')
  process.kill(pid, 'SIGKILL')
  await tab.close().catch(() => undefined)
}
