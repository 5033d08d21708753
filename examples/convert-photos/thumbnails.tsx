// Reads a job's results only as far as the user scrolls, and keeps just a thumbnail of each.
import { memo, useRef, useState } from 'react'
import { fitness } from '../common/fitness.ts'
import { useObjectUrl } from '../common/object-url.ts'
import { converted, pathOf } from './album.ts'
import type { Current } from './replaced.ts'
import { useReading } from './use-reading.ts'

/** The longer side of a thumbnail, in pixels. */
const SIDE = 320

interface Thumbnail {
  readonly index: number
  /** The size of the converted photo, in bytes. */
  readonly size: number
  readonly image: Blob | null
}

export function Thumbnails({ selection }: { selection: Current }) {
  const { progress } = selection
  const { done } = progress
  const [made] = useState(() => new Map<number, Thumbnail>())
  const [shown, setShown] = useState<readonly Thumbnail[]>([])
  const more = useRef<HTMLParagraphElement>(null)

  const problem = useReading(progress, async (signal) => {
    const placeholder = more.current!
    await untilVisible(placeholder, signal)
    for await (const { index, value } of converted(selection, signal)) {
      if (made.has(index)) continue
      await untilVisible(placeholder, signal)
      // A volunteer's result may not be an image. It then has only its caption.
      made.set(index, { index, size: value.size, image: await shrink(value).catch(() => null) })
      setShown([...made.values()].sort((a, b) => a.index - b.index))
    }
  })

  return (
    <div className="thumbnails">
      {shown.map((thumbnail) => (
        <Figure key={thumbnail.index} path={pathOf(selection, thumbnail.index)} {...thumbnail} />
      ))}
      <p ref={more} className="hint" hidden={shown.length >= done}>
        {problem || `${done - shown.length} more…`}
      </p>
    </div>
  )
}

const Figure = memo(({ image, path, size }: Thumbnail & { path: string }) => (
  <figure>
    <img src={useObjectUrl(image)} alt="" />
    <figcaption>{`${path.split('/').at(-1)}, ${Math.ceil(size / 1000)} kB`}</figcaption>
  </figure>
))

async function untilVisible(element: Element, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  await new Promise<void>((resolve) => {
    const observer = new IntersectionObserver((entries) => entries.at(-1)?.isIntersecting && finish())
    function finish() {
      observer.disconnect()
      signal.removeEventListener('abort', finish)
      resolve()
    }
    signal.addEventListener('abort', finish)
    observer.observe(element)
  })
  signal.throwIfAborted()
}

/** Returns a small copy of the image, or the image itself if this browser would scramble a copy. */
async function shrink(image: Blob): Promise<Blob> {
  if (!(await fitness).isFit) return image
  const bitmap = await createImageBitmap(image)
  const scale = Math.min(1, SIDE / Math.max(bitmap.width, bitmap.height))
  const canvas = document.createElement('canvas')
  canvas.width = Math.ceil(bitmap.width * scale)
  canvas.height = Math.ceil(bitmap.height * scale)
  const context = canvas.getContext('2d')!
  // A JPEG has no transparency, and would show black in its place.
  context.fillStyle = 'white'
  context.fillRect(0, 0, canvas.width, canvas.height)
  context.imageSmoothingQuality = 'high'
  context.drawImage(bitmap, 0, 0, canvas.width, canvas.height)
  bitmap.close()
  // `toBlob` would wait until the page is idle, which it rarely is during a job.
  return (await fetch(canvas.toDataURL('image/jpeg', 0.8))).blob()
}
