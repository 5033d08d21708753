// Reads a job's results only as far as the user scrolls, and keeps just a thumbnail of each.
import { memo, useEffect, useRef, useState } from 'react'
import type { Keeper } from 'tabkeeper'
import { converted, type Selection } from './album.ts'

/** The longer side of a thumbnail, in pixels. */
const SIDE = 320

interface Thumbnail {
  readonly index: number
  readonly caption: string
  readonly url: string | undefined
}

export function Thumbnails({ keeper, selection, done }: { keeper: Keeper; selection: Selection; done: number }) {
  const [shown, setShown] = useState<readonly Thumbnail[]>([])
  const [problem, setProblem] = useState('')
  const more = useRef<HTMLParagraphElement>(null)

  useEffect(() => {
    const stop = new AbortController()
    const { signal } = stop
    const placeholder = more.current!
    const made = new Map<number, Thumbnail>()
    async function read() {
      await untilVisible(placeholder, signal)
      for await (const { index, path, image } of converted(keeper, selection, signal)) {
        if (made.has(index)) continue
        await untilVisible(placeholder, signal)
        // A volunteer's result may not be an image. It then has only its caption.
        const url = await shrink(image).catch(() => undefined)
        made.set(index, { index, url, caption: `${path.split('/').at(-1)}, ${Math.ceil(image.size / 1000)} kB` })
        setShown([...made.values()].sort((a, b) => a.index - b.index))
        setProblem('')
      }
    }
    // A job that has ended gets more results if it is retried or resumed.
    async function follow() {
      while (!signal.aborted) {
        await read().catch(({ message }) => signal.aborted || setProblem(message))
        await new Promise((resolve) => setTimeout(resolve, 1000))
      }
    }
    void follow()
    return () => stop.abort()
  }, [keeper, selection])

  return (
    <div className="thumbnails">
      {shown.map((thumbnail) => (
        <Figure key={thumbnail.index} {...thumbnail} />
      ))}
      <p ref={more} className="hint" hidden={shown.length >= done}>
        {problem || `${done - shown.length} more…`}
      </p>
    </div>
  )
}

const Figure = memo(({ url, caption }: Thumbnail) => (
  <figure>
    <img src={url} alt="" />
    <figcaption>{caption}</figcaption>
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

/** Returns a small copy of the image as a data URL. */
async function shrink(image: Blob): Promise<string> {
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
  return canvas.toDataURL('image/jpeg', 0.8)
}
