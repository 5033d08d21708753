// Unusual devices for the tests of the photo converter and the OCR tool.
import type { JSHandle } from '@playwright/test'
import type { Keeper } from '../../src/index.ts'
import type { Page } from './fixtures.ts'
import { releasedPage } from './released-pages.ts'

const STRIPES = 'new ImageData(new Uint8ClampedArray(4 * width * height).map((_, at) => (at % 32) * 8), width)'
const SCRAMBLERS = {
  arrays: `OffscreenCanvasRenderingContext2D.prototype.getImageData = (x, y, width, height) => ${STRIPES};`,
  files: `OffscreenCanvas.prototype.convertToBlob = new Proxy(OffscreenCanvas.prototype.convertToBlob, {
    apply(convert, canvas, options) {
      const { width, height } = canvas
      canvas.getContext('2d').putImageData(${STRIPES}, 0, 0)
      return convert.apply(canvas, options)
    },
  });`,
}

/** Makes the canvases of Web Workers return stripes, as in a Firefox that resists fingerprinting. */
export async function scrambleCanvases(page: Page, output: keyof typeof SCRAMBLERS): Promise<void> {
  await page.context().route(/\/assets\/(known-answer|convert|worker)-[\w-]{8}\.js/, async (route) => {
    const response = await route.fetch()
    await route.fulfill({ response, body: SCRAMBLERS[output] + (await response.text()) })
  })
}

/** Takes a blank page to the tool's origin, and opens the tool's group with the library of 0.7. */
export async function openGroupOf07(page: Page, tool: string, name: string): Promise<JSHandle<Keeper>> {
  const testServer = page.url()
  await page.context().route(`**${releasedPage('0.7')}*`, async (route) => {
    const url = new URL(new URL(route.request().url()).pathname, testServer).href
    await route.fulfill({ response: await route.fetch({ url }) })
  })
  await page.route('**/favicon.ico', (route) => route.fulfill({ status: 204 }))
  // Any document of that origin will do, unless it starts the tool.
  await page.goto(new URL('/api/visitors', tool).href)
  return page.evaluateHandle(
    async ({ library, name }) => {
      const { Keeper }: typeof window.tabkeeper = await import(library)
      return Keeper.openGroup({ name, signaling: [`ws://${location.host}/signal`], onInvitation: () => false })
    },
    { library: `${releasedPage('0.7')}tabkeeper.js`, name },
  )
}
