// The page of a member: it converts photos, and shows the same album as the user's other devices.
import { useCallback, useEffect, useRef, useState } from 'react'
import { type Keeper, TaskCancelledError } from 'tabkeeper'
import { useValue, useWorker } from 'tabkeeper/react'
import { Action } from '../common/action.tsx'
import { Devices, useDevices } from '../common/devices.tsx'
import { useFitness } from '../common/fitness.ts'
import { type Chosen, Picker } from '../common/picker.tsx'
import { Progress } from '../common/progress.tsx'
import { count, totalsOf } from '../common/status.ts'
import { useTool } from '../common/tool.ts'
import { addFiles, clear, DEFAULT_SETTINGS, openJobs, pathOf, QUEUE, retry } from './album.ts'
import { Download } from './download.tsx'
import { identify } from './identify.ts'
import type { Current } from './replaced.ts'
import { type Savings, savingsText, useSavings } from './savings.ts'
import { SettingsFields } from './settings.tsx'
import { Thumbnails } from './thumbnails.tsx'
import { useAlbum } from './use-album.ts'

const SAMPLE = Object.fromEntries(
  Object.entries(import.meta.glob<string>('../samples/*.jpg', { query: '?url', import: 'default', eager: true })).map(
    ([path, url]) => [path.split('/').at(-1)!, url],
  ),
)

type OnSavings = (key: string, savings: Savings) => void

function mayReplace(paths: readonly string[]): boolean {
  const names = paths.length > 5 ? [...paths.slice(0, 5), '…'] : paths
  return confirm(
    `The album has ${count(paths.length, 'photo')} with the same name as a new one:\n${names.join('\n')}\n\nPress OK to replace the old with the new, or Cancel to keep both.`,
  )
}

export function Photos({ keeper }: { keeper: Keeper }) {
  const { startWorker, slots } = useTool()
  const [isSwitchedOn, setSwitchedOn] = useState(true)
  const isWorking = useFitness().isFit && isSwitchedOn
  const worker = useWorker(isWorking ? QUEUE : null, startWorker, { slots, renewAfter: 50, keepAwake: true })
  const devices = useDevices(keeper, isWorking && worker.error === null)
  const hasOthers = devices.some(({ isOwn }) => !isOwn)
  const isAnyWorking = devices.some((device) => device.isWorking)
  const [settings, setSettings, stored] = useValue('/settings', DEFAULT_SETTINGS)

  const { album, current, jobs, skipped, isPending, error } = useAlbum()
  const [savings, setSavings] = useState<Record<string, Savings>>({})
  const onSavings = useCallback<OnSavings>((key, saved) => setSavings((all) => ({ ...all, [key]: saved })), [])
  const total = current.reduce((sum, selection) => sum + selection.total, 0)
  const totals = totalsOf(
    current.map(({ progress }) => progress),
    total,
  )
  const running = openJobs(jobs, { paused: false })
  const paused = openJobs(jobs, { paused: true })
  const isPaused = paused.length > 0 && running.length === 0

  const [adding, setAdding] = useState(0)
  const isAdding = adding > 0
  const [note, setNote] = useState('')
  if (album.length === 0 && note !== '') setNote('')
  // Reading a large folder takes a while, during which the user may pause or clear the album.
  const latest = useRef({ album, current, isPaused })
  useEffect(() => {
    latest.current = { album, current, isPaused }
  })
  const cleared = useRef(new AbortController())
  async function add(chosen: readonly Chosen[]) {
    const { signal } = cleared.current
    setNote('')
    setAdding((n) => n + 1)
    try {
      const found = await identify(chosen, signal)
      const options = { settings, latest: () => latest.current, mayReplace, signal }
      const { known, replacing } = await addFiles(keeper, found, options)
      const notes = [
        replacing > 0 && `Added replacements for ${count(replacing, 'photo')} of the same name.`,
        known > 0 && `The album already listed ${count(known, 'file')} of these.`,
      ]
      setNote(notes.filter(Boolean).join(' '))
    } catch (error) {
      // The user has cleared the album meanwhile.
      if (!(signal.aborted || error instanceof TaskCancelledError)) throw error
    } finally {
      setAdding((n) => n - 1)
    }
  }
  async function confirmClear() {
    if (!confirm('Delete this album on all devices? Your original files are not changed.')) return
    cleared.current.abort()
    cleared.current = new AbortController()
    await clear(keeper, jobs, album)
  }

  if ((isPending || stored.isPending) && !error) return <p>Loading your album…</p>
  return (
    <div className="columns">
      <div className="stack">
        <section className="card" aria-label="Convert">
          <SettingsFields settings={settings} set={setSettings} />
          <Picker
            legend="Drop photos or a folder here"
            label="Choose photos"
            accept="image/*"
            sample={SAMPLE}
            add={add}
          />
          <p className="hint" aria-live="polite">
            {isAdding ? 'Reading and storing your files…' : note}
          </p>
          {total > 0 && (
            <Progress totals={totals} here={{ isAdding, isWorking, hasOthers, isAnyWorking }} isPaused={isPaused} />
          )}
          <p id="savings">{savingsText(current.flatMap(({ key }) => savings[key] ?? []))}</p>
          <div className="buttons">
            {running.length > 0 && <Action run={() => Promise.all(running.map((job) => job.pause()))}>Pause</Action>}
            {paused.length > 0 && <Action run={() => Promise.all(paused.map((job) => job.resume()))}>Continue</Action>}
            {totals.done > 0 && <Download album={current} isPaused={isPaused} />}
            {totals.failed > 0 && <Action run={() => retry(current)}>Retry failures</Action>}
            {album.length > 0 && <Action run={confirmClear}>Clear</Action>}
          </div>
          <p role="alert">{(worker.error ?? error ?? stored.error)?.message}</p>
        </section>
        <Devices
          keeper={keeper}
          devices={devices}
          totals={isPaused ? { ...totals, open: 0 } : totals}
          isWorking={isSwitchedOn}
          setWorking={setSwitchedOn}
        />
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
        {current.map((selection) => (
          <Selected key={selection.key} keeper={keeper} selection={selection} onSavings={onSavings} />
        ))}
      </section>
    </div>
  )
}

interface SelectedProps {
  readonly keeper: Keeper
  readonly selection: Current
  readonly onSavings: OnSavings
}

/** Shows the problems and the photos of one selection. */
function Selected({ keeper, selection, onSavings }: SelectedProps) {
  const { key, total, shared, progress, failures } = selection
  const savings = useSavings(keeper, selection)
  useEffect(() => onSavings(key, savings), [key, savings, onSavings])
  const failed = failures.map(({ index, failure }) => `${pathOf(selection, index)}: ${failure.message}`)
  const isIncomplete = progress.inputs !== 'adding' && progress.total < total
  return (
    <>
      <p role="alert">
        {isIncomplete &&
          `Not all of the ${count(total, 'photo')} that start with ${pathOf(selection, 0)} are stored. Choose them again to continue.`}
      </p>
      <p className="hint">
        {!shared &&
          `Fetching the names of ${count(total, 'photo')} from your devices… Until then they are saved under numbers, and could be added twice.`}
      </p>
      <Names title={`${count(failed.length, 'photo')} failed`} lines={failed} />
      <Thumbnails selection={selection} />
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
