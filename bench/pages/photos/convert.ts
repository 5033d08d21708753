import decode from '@jsquash/jpeg/decode.js'
import encode from '@jsquash/webp/encode.js'

/** Converts a JPEG to WebP, by MozJPEG and libwebp in wasm. */
const convert = async (photo: Blob): Promise<Blob> =>
  new Blob([await encode(await decode(await photo.arrayBuffer()))], { type: 'image/webp' })

/** Reads a file, and returns its first 400 kB. That leaves only the cost of handling the files. */
const cut = async (file: Blob): Promise<Blob> => new Blob([(await file.arrayBuffer()).slice(0, 400_000)])

export const HANDLERS = { convert, cut }
export type Handler = keyof typeof HANDLERS
