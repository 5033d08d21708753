// Runs the downloads. The browser stops this service worker after 30 s without an event, even in
// the middle of one. Its tasks then return to the queue, and an alarm starts it again.
import { Keeper, NonRetryable, workerHost } from 'tabkeeper/service-worker'
import { type Downloads, downloadsOf, ENSEMBLE } from './downloads.ts'

// A service worker must not await at its top level.
const opening = Keeper.open({ ensemble: ENSEMBLE, host: workerHost() })

async function startWorker(keeper: Keeper): Promise<Downloads> {
  const downloads = downloadsOf(keeper)
  await downloads.worker(
    {
      async download(url, { signal }) {
        const response = await fetch(url, { signal })
        if (response.ok) return response.blob()
        throw response.status < 500 ? new NonRetryable(`HTTP ${response.status}`) : new Error(`HTTP ${response.status}`)
      },
    },
    { slots: 4, whileOnline: true },
  )
  return downloads
}
const working = opening.then(startWorker)

let wakes = 0

/** Keeps an alarm set for as long as there is work. */
async function wake(): Promise<void> {
  const own = ++wakes
  await chrome.alarms.create('resume', { periodInMinutes: 1 })
  await (await working).drained()
  if (own === wakes) await chrome.alarms.clear('resume')
}

for (const event of [chrome.runtime.onMessage, chrome.runtime.onStartup, chrome.alarms.onAlarm])
  event.addListener(() => void wake())
