// Firefox on a device, and the process that controls it, which talk over a socket of the device.
// The process that started this one sends `open` and `evaluate`, and gets one answer to each.
import puppeteer, { type Page } from 'puppeteer-core'

const [executablePath = '', url = ''] = process.argv.slice(2)
const { host, hostname } = new URL(url)
const browser = await puppeteer.launch({
  browser: 'firefox',
  executablePath,
  headless: true,
  extraPrefsFirefox: {
    'network.connectivity-service.enabled': false,
    'network.captive-portal-service.enabled': false,
    // As with Chromium, no test must wait for multicast DNS.
    'media.peerconnection.ice.obfuscate_host_addresses': false,
    'dom.securecontext.allowlist': `${hostname},${host}`,
  },
})
let page: Page | null = null

export interface Order {
  readonly id: number
  /** The function to run; null opens a new page. */
  readonly call: string | null
}

export interface Done {
  readonly id: number
  readonly value?: unknown
  readonly error?: string
}

async function obey(call: string | null): Promise<unknown> {
  if (call !== null) return await page?.evaluate(call)
  page = await browser.newPage()
  await page.goto(url)
  await page.waitForFunction("'tabkeeper' in window", { polling: 100 })
  return null
}

process.on('message', ({ id, call }: Order) => {
  const tell = (done: Done) => process.send?.(done)
  obey(call).then(
    (value) => tell({ id, value }),
    (error) => tell({ id, error: String(error) }),
  )
})
process.on('disconnect', () => {
  browser.close().finally(() => process.exit())
})
process.send?.({ id: 0 } satisfies Done)
