// Runs in Web Workers, at members and at volunteers. The browser decodes, and libwebp encodes.
import encode from '@jsquash/webp/encode.js'
import { serveTasks } from 'tabkeeper'
import { decode } from '../common/images.ts'
import { displayP3Profile, exceedsSrgb, pixelsOf } from './pixels.ts'
import { withProfile } from './webp.ts'

/** The longest side that a WebP can have, in pixels. */
const SIDE_MAX = 16_383

serveTasks({
  async convert(photo: File, { shared }): Promise<Blob> {
    const image = await decode(photo)
    try {
      const scale = Math.min(1, (shared.side ?? SIDE_MAX) / Math.max(image.width, image.height))
      const scaled = (side: number) => Math.max(1, Math.round(side * scale))
      const profile = exceedsSrgb(image) ? await displayP3Profile() : null
      const pixels = pixelsOf(image, scaled(image.width), scaled(image.height), profile ? 'display-p3' : 'srgb')
      const webp = await encode(pixels, { quality: shared.quality })
      return new Blob([profile ? withProfile(webp, pixels, profile) : webp], { type: 'image/webp' })
    } finally {
      image.close()
    }
  },
})
