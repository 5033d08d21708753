// Unusual devices for the tests of the photo converter and the OCR tool.
import type { Page } from './fixtures.ts'
import { clockOf, restore } from './recordings.ts'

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

/** Takes the page to a document of the tool's origin that does not start the tool. */
export async function visitWithoutTool(page: Page, tool: string): Promise<void> {
  await page.route('**/favicon.ico', (route) => route.fulfill({ status: 204 }))
  await page.goto(new URL('/api/visitors', tool).href)
}

/** Opens the tool over what it had stored in that release. */
export async function openRecorded(page: Page, tool: string, release: string, scene: string): Promise<void> {
  await visitWithoutTool(page, tool)
  await page.addInitScript(clockOf(await restore(page, release, scene)))
  await page.goto(tool)
}
