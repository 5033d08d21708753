// The page of a member: it reads pages, and shows the same documents as the user's other devices.
import { useCallback, useState } from 'react'
import type { JobProgress, Keeper } from 'tabkeeper'
import { Devices, useDevices } from '../common/devices.tsx'
import { type Chosen, Picker } from '../common/picker.tsx'
import { Progress } from '../common/progress.tsx'
import { totalsOf } from '../common/status.ts'
import { addDocument, useDocuments, useLoading } from './documents.ts'
import { type OnProgress, ScanView } from './scan-view.tsx'
import { addFiles } from './sources.ts'

export function Reader({ keeper }: { keeper: Keeper }) {
  const [isWorking, setWorking] = useState(true)
  const { scans, isPending, error } = useDocuments(isWorking)
  const devices = useDevices(keeper, isWorking && error === null)
  const hasOthers = devices.some(({ isOwn }) => !isOwn)

  const [jobs, setJobs] = useState<Record<string, JobProgress | null>>({})
  const onProgress = useCallback<OnProgress>((id, progress) => setJobs((all) => ({ ...all, [id]: progress })), [])
  const totals = totalsOf(
    scans.flatMap(({ id }) => jobs[id] ?? []),
    scans.reduce((sum, { id, pages }) => sum + (id in jobs ? pages : 0), 0),
  )

  const [adding, setAdding] = useState(0)
  const isAdding = adding > 0 || scans.some(({ id }) => !(id in jobs))
  async function add(chosen: readonly Chosen[]) {
    setAdding((n) => n + 1)
    const problems = await addFiles(chosen, (source) => addDocument(keeper, source))
    setAdding((n) => n - 1)
    if (problems.length > 0) throw new Error(problems.join('\n'))
    return ''
  }

  if (isPending && !error) return <p>Loading your documents…</p>
  return (
    <div className="columns">
      <div className="stack">
        <section className="card" aria-label="Read">
          <Picker legend="Drop PDFs or photos of pages here" label="Choose files" accept=".pdf,image/*" add={add} />
          <p className="hint">{adding > 0 && 'Storing your files…'}</p>
          {totals.total > 0 && <Progress totals={totals} here={{ isAdding, isWorking, hasOthers }} />}
          {totals.open > 0 && <Loading />}
          <p role="alert">{error?.message}</p>
        </section>
        <Devices keeper={keeper} devices={devices} totals={totals} isWorking={isWorking} setWorking={setWorking} />
      </div>
      <div className="stack">
        {scans.length === 0 && (
          <section className="card">
            <h2>Documents</h2>
            <p className="hint">
              The text of each page appears here. This tool reads printed English on upright pages. Photos that you add
              together become one document, in the order of their names.
            </p>
          </section>
        )}
        {scans.map((scan) => (
          <ScanView key={scan.id} keeper={keeper} scan={scan} isNewest={scan === scans[0]} onProgress={onProgress} />
        ))}
      </div>
    </div>
  )
}

function Loading() {
  const { bytes, hasFailed } = useLoading()
  if (hasFailed)
    return <p role="alert">The text model could not be loaded. Check the connection, and retry any pages that fail.</p>
  if (bytes.length === 0) return null
  return <p>Loading the text model: {(Math.min(...bytes) / 1e6).toFixed(1)} MB so far…</p>
}
