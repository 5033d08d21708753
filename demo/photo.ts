import { IMAGE } from './mandelbrot.ts'

/**
 * Cuts out the middle of a picture that a visitor chose, as a JPEG of the demo's size. Rejects with
 * a sentence for the visitor if the browser cannot read it.
 */
export async function readPhoto(file: Blob): Promise<Blob> {
  const bitmap = await createImageBitmap(file).catch(() => {
    throw new Error('This file is no picture that your browser can read. Try a JPEG or a PNG.')
  })
  const side = Math.min(bitmap.width, bitmap.height)
  const canvas = document.createElement('canvas')
  canvas.width = IMAGE
  canvas.height = IMAGE
  const [left, top] = [(bitmap.width - side) / 2, (bitmap.height - side) / 2]
  const context = canvas.getContext('2d')
  if (context === null) throw new Error('This browser draws no pictures.')
  // A JPEG has no transparency, and would be black where the picture is transparent.
  context.fillStyle = 'white'
  context.fillRect(0, 0, IMAGE, IMAGE)
  context.drawImage(bitmap, left, top, side, side, 0, 0, IMAGE, IMAGE)
  bitmap.close()
  const jpeg = await new Promise<Blob | null>((resolve) => canvas.toBlob(resolve, 'image/jpeg', 0.95))
  if (jpeg === null) throw new Error('This browser could not make the picture smaller.')
  return jpeg
}

/** Calls `take` with a picture that a visitor chooses in `input`, or drops anywhere on the page. */
export function acceptPhotos(input: HTMLInputElement, take: (file: Blob) => void): void {
  input.addEventListener('change', () => {
    const [file] = input.files ?? []
    // Allows the visitor to choose the same file again.
    input.value = ''
    if (file !== undefined) take(file)
  })
  addEventListener('dragover', (event) => {
    if (event.dataTransfer?.types.includes('Files')) event.preventDefault()
  })
  addEventListener('drop', (event) => {
    const [file] = event.dataTransfer?.files ?? []
    if (file === undefined) return
    event.preventDefault()
    take(file)
  })
}
