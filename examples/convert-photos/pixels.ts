// Reads the pixels of a decoded image, in a colour space that holds its colours.

/** Safari on iOS refuses a canvas above 16 megapixels, so images are read in strips of this area. */
const STRIP_PIXELS = 4_000_000
/** The side of the sample that decides the colour space, in pixels. */
const SAMPLE_SIDE = 256
/** Converting a channel to another colour space and back changes it by less than this. */
const ROUNDING = 4

const contextOf = (width: number, height: number, colorSpace: PredefinedColorSpace) =>
  new OffscreenCanvas(width, height).getContext('2d', { colorSpace, willReadFrequently: true })!

/** Returns the image's pixels at this size. */
export function pixelsOf(image: ImageBitmap, width: number, height: number, space: PredefinedColorSpace): ImageData {
  const pixels = new ImageData(width, height)
  const rows = Math.min(height, Math.floor(STRIP_PIXELS / width))
  const context = contextOf(width, rows, space)
  context.imageSmoothingQuality = 'high'
  for (let top = 0; top < height; top += rows) {
    context.clearRect(0, 0, width, rows)
    context.drawImage(image, 0, -top, width, height)
    pixels.data.set(context.getImageData(0, 0, width, Math.min(rows, height - top)).data, 4 * width * top)
  }
  return pixels
}

/** Returns whether the image has colours outside sRGB. It is false without a Display P3 canvas. */
export function exceedsSrgb(image: ImageBitmap): boolean {
  const context = contextOf(SAMPLE_SIDE, SAMPLE_SIDE, 'display-p3')
  const read = (settings?: ImageDataSettings) => context.getImageData(0, 0, SAMPLE_SIDE, SAMPLE_SIDE, settings)
  context.imageSmoothingEnabled = false
  context.fillRect(0, 0, SAMPLE_SIDE, SAMPLE_SIDE)
  context.drawImage(image, 0, 0, SAMPLE_SIDE, SAMPLE_SIDE)
  const before = read().data
  context.putImageData(read({ colorSpace: 'srgb' }), 0, 0)
  return read().data.some((value, at) => Math.abs(value - before[at]!) >= ROUNDING)
}

/** Resolves with the browser's ICC profile of Display P3, which it writes into a JPEG, or null. */
export async function displayP3Profile(): Promise<Uint8Array<ArrayBuffer> | null> {
  const file = await contextOf(1, 1, 'display-p3').canvas.convertToBlob({ type: 'image/jpeg' })
  const jpeg = new Uint8Array(await file.arrayBuffer())
  const marker = 'ICC_PROFILE\0\x01\x01'
  const at = String.fromCharCode(...jpeg).indexOf(marker)
  if (at < 0) return null
  // A profile begins with its length.
  const start = at + marker.length
  return jpeg.slice(start, start + new DataView(jpeg.buffer).getUint32(start))
}
