// The page of a member: it reads pages, and shows the same documents as the user's other devices.
import { useState } from 'react'
import type { Keeper } from 'tabkeeper'
import { Devices, useDevices } from '../common/devices.tsx'
import { useFitness } from '../common/fitness.ts'
import { keyOf } from '../common/loaded.ts'
import { type Chosen, Picker } from '../common/picker.tsx'
import { Progress } from '../common/progress.tsx'
import { totalsOf } from '../common/status.ts'
import sampleUrl from '../samples/scan.pdf?url&no-inline'
import { addDocument, useDocuments, useLoading } from './documents.ts'
import { ScanView } from './scan-view.tsx'
import { addFiles } from './sources.ts'

const SAMPLE = { 'Sample scan.pdf': sampleUrl }

export function Reader({ keeper }: { keeper: Keeper }) {
  const [isSwitchedOn, setSwitchedOn] = useState(true)
  const isWorking = useFitness().isFit && isSwitchedOn
  const { documents, isPending, error } = useDocuments(isWorking)
  const devices = useDevices(keeper, isWorking && error === null)
  const hasOthers = devices.some(({ isOwn }) => !isOwn)
  const isAnyWorking = devices.some((device) => device.isWorking)

  const totals = totalsOf(
    documents.map(({ progress }) => progress),
    documents.reduce((sum, { scan }) => sum + scan.pages, 0),
  )

  const [adding, setAdding] = useState(0)
  const isAdding = adding > 0
  async function add(chosen: readonly Chosen[]) {
    setAdding((n) => n + 1)
    const problems = await addFiles(chosen, (source) => addDocument(keeper, source))
    setAdding((n) => n - 1)
    if (problems.length > 0) throw new Error(problems.join('\n'))
  }

  if (isPending && !error) return <p>Loading your documents…</p>
  return (
    <div className="columns">
      <div className="stack">
        <section className="card" aria-label="Read">
          <Picker
            legend="Drop PDFs or photos of pages here"
            label="Choose files"
            accept=".pdf,image/*"
            sample={SAMPLE}
            add={add}
          />
          <p className="hint">{isAdding && 'Storing your files…'}</p>
          {totals.total > 0 && <Progress totals={totals} here={{ isAdding, isWorking, hasOthers, isAnyWorking }} />}
          {totals.open > 0 && isAnyWorking && <Loading />}
          <p role="alert">{error?.message}</p>
        </section>
        <Devices
          keeper={keeper}
          devices={devices}
          totals={totals}
          isWorking={isSwitchedOn}
          setWorking={setSwitchedOn}
        />
      </div>
      <div className="stack">
        {documents.length === 0 && (
          <section className="card">
            <h2>Documents</h2>
            <p className="hint">
              The text of each page appears here. This tool reads printed English on upright pages. Photos that you add
              together become one document, in the order of their names.
            </p>
          </section>
        )}
        {documents.map((stored, at) => (
          <ScanView key={keyOf(stored)} keeper={keeper} stored={stored} isNewest={at === 0} />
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
