// The page of a member: it converts photos, and shows the same album as the user's other devices.
import { useCallback, useEffect, useMemo, useState } from 'react'
import { type JobProgress, type Keeper, TaskCancelledError } from 'tabkeeper'
import { useJob, useValue, useValues, useWorker } from 'tabkeeper/react'
import { Action } from '../common/action.tsx'
import { Devices, useDevices } from '../common/devices.tsx'
import { type Chosen, Picker } from '../common/picker.tsx'
import { Progress } from '../common/progress.tsx'
import { count, totalsOf } from '../common/status.ts'
import { useTool } from '../common/tool.ts'
import { ALBUM, addFiles, clear, DEFAULT_SETTINGS, failures, QUEUE, retry, type Selection, skippedIn } from './album.ts'
import { Download } from './download.tsx'
import { type Savings, savingsText, useSavings } from './savings.ts'
import { SettingsFields } from './settings.tsx'
import { Thumbnails } from './thumbnails.tsx'

interface JobState {
  readonly progress: JobProgress | null
  readonly savings: Savings
}

type OnChange = (id: string, state: JobState) => void

export function Photos({ keeper }: { keeper: Keeper }) {
  const { startWorker, slots } = useTool()
  const [isWorking, setWorking] = useState(true)
  const worker = useWorker(isWorking ? QUEUE : null, startWorker, { slots, renewAfter: 50, keepAwake: true })
  const devices = useDevices(keeper, isWorking && worker.error === null)
  const hasOthers = devices.some(({ isOwn }) => !isOwn)
  const [settings, setSettings, stored] = useValue('/settings', DEFAULT_SETTINGS)

  const { values, isPending, error } = useValues<Selection>(ALBUM)
  const album = useMemo(
    () => values.flatMap(({ value }) => value ?? []).sort((a, b) => a.addedAt - b.addedAt),
    [values],
  )
  const skipped = useMemo(() => skippedIn(album), [album])
  const [jobs, setJobs] = useState<Record<string, JobState>>({})
  const onChange = useCallback<OnChange>((id, state) => setJobs((all) => ({ ...all, [id]: state })), [])
  const total = album.reduce((sum, { id, photos }) => sum + (id in jobs ? photos.length : 0), 0)
  const totals = totalsOf(
    album.flatMap(({ id }) => jobs[id]?.progress ?? []),
    total,
  )

  const [adding, setAdding] = useState(0)
  const isAdding = adding > 0 || album.some(({ id }) => !(id in jobs))
  async function add(chosen: readonly Chosen[]) {
    setAdding((n) => n + 1)
    try {
      const known = chosen.length - (await addFiles(keeper, album, chosen, settings))
      return known > 0 ? `The album already listed ${count(known, 'file')} of these.` : ''
    } catch (error) {
      // The user has cleared the album meanwhile.
      if (error instanceof TaskCancelledError) return ''
      throw error
    } finally {
      setAdding((n) => n - 1)
    }
  }
  const confirmClear = async () =>
    confirm('Delete this album on all devices? Your original files are not changed.') && clear(keeper, album)

  if ((isPending || stored.isPending) && !error) return <p>Loading your album…</p>
  return (
    <div className="columns">
      <div className="stack">
        <section className="card" aria-label="Convert">
          <SettingsFields settings={settings} set={setSettings} />
          <Picker legend="Drop photos or a folder here" label="Choose photos" accept="image/*" add={add} />
          {total > 0 && <Progress totals={totals} here={{ isAdding, isWorking, hasOthers }} />}
          <p id="savings">{savingsText(album.flatMap(({ id }) => jobs[id]?.savings ?? []))}</p>
          <div className="buttons">
            {totals.done > 0 && <Download keeper={keeper} album={album} />}
            {totals.failed > 0 && <Action run={() => retry(keeper)}>Retry failures</Action>}
            {album.length > 0 && <Action run={confirmClear}>Clear</Action>}
          </div>
          <p role="alert">{(worker.error ?? error ?? stored.error)?.message}</p>
        </section>
        <Devices keeper={keeper} devices={devices} totals={totals} isWorking={isWorking} setWorking={setWorking} />
      </div>
      <section className="card" id="results">
        <h2>Album</h2>
        {album.length === 0 && (
          <p className="hint">
            Your converted photos appear here. They have no metadata, such as date and place, and an animation keeps
            only its first frame, so keep your originals.
          </p>
        )}
        <Names title={`${count(skipped.length, 'file')} skipped (no image that this browser reads)`} lines={skipped} />
        {album.map((selection) => (
          <Selected key={selection.id} keeper={keeper} selection={selection} onChange={onChange} />
        ))}
      </section>
    </div>
  )
}

/** Follows the job of one selection, and shows its problems and its photos. */
function Selected({ keeper, selection, onChange }: { keeper: Keeper; selection: Selection; onChange: OnChange }) {
  const { id, photos } = selection
  // By default, the hook would fetch all results and keep them in memory.
  const { progress, isPending, error } = useJob(QUEUE, id, { results: false })
  const savings = useSavings(keeper, selection, progress)
  useEffect(() => {
    if (!isPending) onChange(id, { progress, savings })
  }, [id, progress, savings, isPending, onChange])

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
