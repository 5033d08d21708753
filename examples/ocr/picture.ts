// Draws a page at the resolution at which it is read, or as a preview.
import { decode } from '../common/images.ts'
import type { Picture } from './page.ts'

export const DPI = 300
/** This is a little more than A4 has at that resolution. A larger page gets a lower one. */
const PIXELS_MAX = 9_000_000
/** A photo's longer side gets that of A4, in points. */
const PHOTO_SIDE = 842
/** A preview's longer side, in pixels. */
const PREVIEW_SIDE = 640

type Draw = (canvas: OffscreenCanvas) => unknown

/** `width` and `height` are in points, and `scale` is the wanted number of pixels for each. */
export async function pictureOf(width: number, height: number, scale: number, draw: Draw): Promise<Picture> {
  const pixels = (side: number) =>
    Math.max(1, Math.round(side * Math.min(scale, Math.sqrt(PIXELS_MAX / width / height))))
  const canvas = new OffscreenCanvas(pixels(width), pixels(height))
  await draw(canvas)
  return { width, height, jpeg: await canvas.convertToBlob({ type: 'image/jpeg', quality: 0.75 }) }
}

export async function pictureOfPhoto(photo: File): Promise<Picture> {
  const image = await decode(photo)
  const scale = Math.max(image.width, image.height) / PHOTO_SIDE
  return pictureOf(image.width / scale, image.height / scale, scale, (canvas) => fill(canvas, image))
}

export async function previewOf({ jpeg, width, height }: Picture): Promise<Picture> {
  const image = await createImageBitmap(jpeg)
  return pictureOf(width, height, PREVIEW_SIDE / Math.max(width, height), (canvas) => fill(canvas, image))
}

/** Draws the image over the whole canvas, and closes it. */
function fill(canvas: OffscreenCanvas, image: ImageBitmap): void {
  const context = canvas.getContext('2d', { willReadFrequently: true })!
  context.fillStyle = 'white'
  context.fillRect(0, 0, canvas.width, canvas.height)
  context.imageSmoothingQuality = 'high'
  context.drawImage(image, 0, 0, canvas.width, canvas.height)
  image.close()
}
