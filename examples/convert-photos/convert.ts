// Runs in Web Workers, at members and at volunteers: MozJPEG and libwebp, compiled to wasm.
import decode from '@jsquash/jpeg/decode.js'
import encode from '@jsquash/webp/encode.js'
import { serveTasks } from 'tabkeeper'

serveTasks({
  async convert(photo: File, { shared }): Promise<Blob> {
    // The WebP has no EXIF data, so the decoder must apply the orientation to the pixels.
    const pixels = await decode(await photo.arrayBuffer(), { preserveOrientation: true }).catch((cause) => {
      throw new Error('cannot be read as a JPEG', { cause })
    })
    return new Blob([await encode(pixels, { quality: shared.quality })], { type: 'image/webp' })
  },
})
