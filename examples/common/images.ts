// Recognizes and decodes images by their content, because a file's name may be wrong.
import { NonRetryable } from 'tabkeeper'

const SIGNATURES: Readonly<Record<string, RegExp>> = {
  JPEG: /^\xff\xd8\xff/,
  PNG: /^\x89PNG/,
  GIF: /^GIF8[79]a/,
  WebP: /^RIFF.{4}WEBP/s,
  AVIF: /^.{4}ftyp(.{4})*avi[fs]/s,
  HEIC: /^.{4}ftyp(hei[cxms]|hev[cx]|m[is]f1)/s,
  BMP: /^BM.{4}\0{4}/s,
  ICO: /^\0\0\x01\0[^\0]\0/,
  TIFF: /^(II\*\0|MM\0\*)/,
  'JPEG XL': /^(\xff\n|\0{3}\fJXL )/,
}

/** Resolves with the name of the file's image format, or with undefined if it has none. */
export async function formatOf(file: Blob): Promise<string | undefined> {
  const start = String.fromCharCode(...new Uint8Array(await file.slice(0, 32).arrayBuffer()))
  return Object.keys(SIGNATURES).find((name) => SIGNATURES[name]!.test(start))
}

/** The browser applies the photo's orientation and its colour profile. */
export async function decode(photo: File): Promise<ImageBitmap> {
  try {
    return await createImageBitmap(photo)
  } catch {
    const format = await formatOf(photo)
    if (format === undefined) throw new NonRetryable('cannot be read as an image')
    if (format === 'HEIC')
      throw new NonRetryable('is a HEIC photo, which this browser cannot read. Retry with only Safari working')
    throw new NonRetryable(`is damaged, or this browser cannot read this kind of ${format} file`)
  }
}
