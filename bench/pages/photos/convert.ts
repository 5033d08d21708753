import decode from '@jsquash/jpeg/decode.js'
import encode from '@jsquash/webp/encode.js'

/** Converts a JPEG to WebP, by MozJPEG and libwebp in wasm. */
export const convert = async (photo: Blob): Promise<Blob> =>
  new Blob([await encode(await decode(await photo.arrayBuffer()))], { type: 'image/webp' })
