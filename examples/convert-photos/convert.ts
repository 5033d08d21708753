// Runs in Web Workers: MozJPEG and libwebp, compiled to wasm.
import decode from '@jsquash/jpeg/decode.js'
import encode from '@jsquash/webp/encode.js'
import { serveTasks } from 'tabkeeper'

serveTasks({
  async convert(photo: File, { shared }) {
    const image = await decode(await photo.arrayBuffer()).catch((cause) => {
      throw new Error(`${photo.name} cannot be read as a JPEG`, { cause })
    })
    const webp = await encode(image, { quality: shared.quality })
    return new File([webp], `${photo.name.replace(/\.\w+$/, '')}.webp`, { type: 'image/webp' })
  },
})
