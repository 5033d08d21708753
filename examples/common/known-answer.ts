// A Web Worker that draws known pixels, and reports whether it gets them back. It is a Web Worker
// because the tasks run in one, and a browser may protect the canvases of a page differently.

const SIDE = 16
/** Some browsers add invisible noise against fingerprinting, which does no harm. Out of 255. */
const MEAN_ERROR_MAX = 4

const known = new ImageData(SIDE, SIDE)
for (let at = 0; at < SIDE * SIDE; at++) known.data.set([at, 255 - at, (at % SIDE) * SIDE, 255], 4 * at)

async function draw(source: ImageBitmapSource): Promise<OffscreenCanvasRenderingContext2D> {
  const context = new OffscreenCanvas(SIDE, SIDE).getContext('2d', { willReadFrequently: true })!
  context.drawImage(await createImageBitmap(source), 0, 0)
  return context
}

/** The pixels leave a canvas in both ways that the tools use: as a file, and as an array. */
async function isCorrect(): Promise<boolean> {
  const file = await (await draw(known)).canvas.convertToBlob()
  const { data } = (await draw(file)).getImageData(0, 0, SIDE, SIDE)
  const error = data.reduce((sum, value, at) => sum + Math.abs(value - known.data[at]!), 0)
  return error / data.length <= MEAN_ERROR_MAX
}

isCorrect().then((answer) => postMessage(answer), reportError)
