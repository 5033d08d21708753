// The page of a member: it converts photos, and shows the same album as the user's other devices.
import { useCallback, useEffect, useState } from 'react'
import { type JobProgress, type Keeper, TaskCancelledError } from 'tabkeeper'
import { useJob, useValues, useWorker } from 'tabkeeper/react'
import { Action } from './action.tsx'
import { ALBUM, addFiles, clear, failures, QUEUE, retry, type Selection } from './album.ts'
import { Devices, useDevices } from './devices.tsx'
import { Download } from './download.tsx'
import { Picker } from './picker.tsx'
import { Progress } from './progress.tsx'
import { count, totalsOf } from './status.ts'
import { Thumbnails } from './thumbnails.tsx'

export const startWorker = () => new Worker(new URL('./convert.ts', import.meta.url), { type: 'module' })

type OnProgress = (id: string, progress: JobProgress | null) => void

export function Photos({ keeper, signaling }: { keeper: Keeper; signaling: string }) {
  const [isConverting, setConverting] = useState(true)
  const worker = useWorker(isConverting ? QUEUE : null, startWorker, {
    slots: 'cores',
    renewAfter: 50,
    keepAwake: true,
  })
  const devices = useDevices(keeper, isConverting && worker.error === null)
  const hasOthers = devices.some(({ isOwn }) => !isOwn)

  const { values, isPending, error } = useValues<Selection>(ALBUM)
  const album = values.flatMap(({ value }) => value ?? []).sort((a, b) => a.addedAt - b.addedAt)
  const [jobs, setJobs] = useState<Record<string, JobProgress | null>>({})
  const onProgress = useCallback<OnProgress>((id, progress) => setJobs((all) => ({ ...all, [id]: progress })), [])
  const total = album.reduce((sum, { id, photos }) => sum + (id in jobs ? photos.length : 0), 0)
  const totals = totalsOf(
    album.flatMap(({ id }) => jobs[id] ?? []),
    total,
  )

  const [adding, setAdding] = useState(0)
  const isAdding = adding > 0 || album.some(({ id }) => !(id in jobs))
  async function add(chosen: { path: string; file: File }[]) {
    setAdding((n) => n + 1)
    try {
      return await addFiles(keeper, album, chosen)
    } catch (error) {
      // The user has cleared the album meanwhile.
      if (error instanceof TaskCancelledError) return chosen.length
      throw error
    } finally {
      setAdding((n) => n - 1)
    }
  }
  const confirmClear = async () =>
    confirm('Delete this album on all devices? Your original files are not changed.') && clear(keeper, album)

  if (isPending && !error) return <p>Loading your album…</p>
  return (
    <div className="columns">
      <div className="stack">
        <section className="card" aria-label="Convert">
          <Picker add={add} />
          {total > 0 && <Progress totals={totals} here={{ isAdding, isConverting, hasOthers }} />}
          <div className="buttons">
            {totals.done > 0 && <Download keeper={keeper} album={album} />}
            {totals.failed > 0 && <Action run={() => retry(keeper)}>Retry failures</Action>}
            {album.length > 0 && <Action run={confirmClear}>Clear</Action>}
          </div>
          <p role="alert">{(worker.error ?? error)?.message}</p>
        </section>
        <Devices keeper={keeper} signaling={signaling} devices={devices} totals={totals}>
          <label>
            <input type="checkbox" checked={isConverting} onChange={() => setConverting(!isConverting)} /> Convert on
            this device
          </label>
        </Devices>
      </div>
      <section className="card" id="results">
        <h2>Album</h2>
        {album.length === 0 && (
          <p className="hint">
            Your converted photos appear here. They have no metadata, such as date and place, so keep your originals.
          </p>
        )}
        {album.map((selection) => (
          <Selected key={selection.id} keeper={keeper} selection={selection} onProgress={onProgress} />
        ))}
      </section>
    </div>
  )
}

/** Follows the job of one selection, and shows its problems and its photos. */
function Selected({ keeper, selection, onProgress }: { keeper: Keeper; selection: Selection; onProgress: OnProgress }) {
  const { id, photos, skipped } = selection
  // By default, the hook would fetch all results and keep them in memory.
  const { progress, isPending, error } = useJob(QUEUE, id, { results: false })
  useEffect(() => {
    if (!isPending) onProgress(id, progress)
  }, [id, progress, isPending, onProgress])

  const [failed, setFailed] = useState<readonly string[]>([])
  useEffect(() => {
    if (!progress?.failed) return setFailed([])
    let isCurrent = true
    const show = (lines: string[]) => isCurrent && setFailed(lines)
    failures(keeper, selection).then(show, ({ message }) => show([message]))
    return () => {
      isCurrent = false
    }
  }, [keeper, selection, progress?.failed])

  const isIncomplete = !isPending && progress?.inputs !== 'adding' && (progress?.total ?? 0) < photos.length
  return (
    <>
      <p role="alert">
        {isIncomplete
          ? `Not all of the ${count(photos.length, 'photo')} that start with ${photos[0]![0]} are stored. Choose them again to continue.`
          : error?.message}
      </p>
      <Names title={`${count(skipped.length, 'file')} skipped (not JPEG)`} lines={skipped.map(([path]) => path)} />
      <Names title={`${count(failed.length, 'photo')} failed`} lines={failed} />
      <Thumbnails keeper={keeper} selection={selection} done={progress?.done ?? 0} />
    </>
  )
}

function Names({ title, lines }: { title: string; lines: readonly string[] }) {
  if (lines.length === 0) return null
  return (
    <details open={lines.length <= 5}>
      <summary>{title}</summary>
      <p className="hint">{lines.join('\n')}</p>
    </details>
  )
}
