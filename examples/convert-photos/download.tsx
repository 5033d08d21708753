// Saves the album as a ZIP file. A download that starts during a job ends with its last photo.
// If the album is paused, before or during the download, it ends with the photos that are done.
import { downloadZip } from 'client-zip'
import { useEffect, useRef, useState } from 'react'
import { KeeperError } from 'tabkeeper'
import { Action } from '../common/action.tsx'
import { saveAs } from '../common/save.ts'
import { count } from '../common/status.ts'
import { converted, pathOf, retry, withNames } from './album.ts'
import type { Current } from './replaced.ts'
import { withoutReplaced } from './replacements.ts'

declare const showSaveFilePicker: ((options: { suggestedName: string }) => Promise<FileSystemFileHandle>) | undefined

const FILE_NAME = 'photos.zip'
/** After this many milliseconds without a photo, the page explains what it waits for. */
const STALLED_AFTER = 10_000

export function Download({ album, isPaused }: { album: readonly Current[]; isPaused: boolean }) {
  const [running, setRunning] = useState<AbortController>()
  const [isStalled, setStalled] = useState(false)
  const [note, setNote] = useState('')
  const pause = useRef<AbortController>(null)
  useEffect(() => {
    if (isPaused) pause.current?.abort()
  }, [isPaused])

  async function download() {
    const stop = new AbortController()
    pause.current = new AbortController()
    if (isPaused) pause.current.abort()
    const paused = pause.current.signal
    const names = new Set<string>()
    let isIncomplete = false
    let timer: ReturnType<typeof setTimeout> | undefined
    function report() {
      setRunning(stop)
      setNote(`Saving: ${count(names.size, 'photo')} so far. Keep this page open.`)
      setStalled(false)
      clearTimeout(timer)
      timer = setTimeout(() => setStalled(true), STALLED_AFTER)
    }
    async function* photosOf(named: readonly Current[]) {
      for (const selection of named) {
        try {
          for await (const { index, value } of untilPaused(selection, stop.signal, paused))
            yield { id: selection.id, index, path: pathOf(selection, index), value }
        } catch (error) {
          // A loop that does not wait throws this after the last photo that it can reach.
          if (!(error instanceof KeeperError && error.code === 'Unreachable')) throw error
          isIncomplete = true
        }
      }
    }
    async function* entries() {
      report()
      const named = await withNames(album)
      for await (const { path, value } of withoutReplaced(named, photosOf(named))) {
        const name = takeName(path, names)
        report()
        yield { name, input: value }
      }
    }
    try {
      await save(() => downloadZip(entries()))
      const missing = isIncomplete ? ' Others are missing, because they are on a device that is away.' : ''
      const rest = paused.aborted ? ' The album was paused, so download it again when all are converted.' : ''
      setNote(`Saved ${count(names.size, 'photo')}.${missing}${rest}`)
    } catch (error) {
      setNote('')
      // Closing the browser's dialog causes an AbortError.
      if (!stop.signal.aborted && (error as Error).name !== 'AbortError') throw error
    } finally {
      stop.abort()
      clearTimeout(timer)
      setRunning(undefined)
      setStalled(false)
    }
  }

  return (
    <>
      <Action className="primary" run={download}>
        Download all
      </Action>
      {running && <Action run={async () => running.abort()}>Cancel download</Action>}
      {isStalled && <Action run={() => retry(album)}>Convert missing photos</Action>}
      <p className="hint">
        {isStalled ? 'The next photo is still being converted, or is on a device that is away.' : note}
      </p>
    </>
  )
}

/** Yields the results in order. Once `paused` has aborted, it waits for no open photo. */
async function* untilPaused(selection: Current, stop: AbortSignal, paused: AbortSignal) {
  let last = -1
  try {
    for await (const result of converted(selection, AbortSignal.any([stop, paused]))) {
      last = result.index
      yield result
    }
  } catch (error) {
    if (!paused.aborted) throw error
    for await (const result of converted(selection, stop, { wait: false })) if (result.index > last) yield result
  }
}

/** Returns a name that is not taken, even on a file system that ignores case. */
function takeName(path: string, taken: Set<string>): string {
  const stem = path.replace(/\.[a-z][a-z\d]{1,3}$/i, '')
  let name = `${stem}.webp`
  for (let n = 2; taken.has(name.toLowerCase()); n++) name = `${stem} (${n}).webp`
  taken.add(name.toLowerCase())
  return name
}

/** Streams into a file where the browser can. Other browsers first collect the whole file. */
async function save(zip: () => Response): Promise<void> {
  if (typeof showSaveFilePicker === 'function') {
    const handle = await showSaveFilePicker({ suggestedName: FILE_NAME })
    const file = await handle.createWritable()
    return zip().body!.pipeTo(file)
  }
  saveAs(FILE_NAME, await zip().blob())
}
