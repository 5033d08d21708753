// Runs in Web Workers, at members and at volunteers: MozJPEG and libwebp, compiled to wasm.
import decode from '@jsquash/jpeg/decode.js'
import encode from '@jsquash/webp/encode.js'
import { serveTasks } from 'tabkeeper'

/** An input or a result. `path` is that of the JPEG within its folder. */
export interface Photo {
  readonly path: string
  readonly image: Blob
}

serveTasks({
  async convert({ path, image }: Photo, { shared }): Promise<Photo> {
    const pixels = await decode(await image.arrayBuffer()).catch((cause) => {
      throw new Error(`${path} cannot be read as a JPEG`, { cause })
    })
    return { path, image: new Blob([await encode(pixels, { quality: shared.quality })], { type: 'image/webp' }) }
  },
})
