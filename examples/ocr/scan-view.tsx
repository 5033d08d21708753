// Shows one document: its pages as they arrive, those that cannot be read, and its downloads.
import { memo, useEffect, useState } from 'react'
import type { JobProgress, Keeper } from 'tabkeeper'
import { Action } from '../common/action.tsx'
import { saveAs } from '../common/save.ts'
import { count } from '../common/status.ts'
import { remove, retry, usePages } from './documents.ts'
import { plainText, searchablePdf } from './output.ts'
import type { Page } from './page.ts'
import type { Scan } from './sources.ts'

export type OnProgress = (id: string, progress: JobProgress | null) => void

interface Props {
  readonly keeper: Keeper
  readonly scan: Scan
  readonly isNewest: boolean
  readonly onProgress: OnProgress
}

export function ScanView({ keeper, scan, isNewest, onProgress }: Props) {
  // An open document has all its pictures in memory, so older ones open only on request.
  const [isOpen = isNewest, setOpen] = useState<boolean>()
  const { progress, pages, failures, isPending, error } = usePages(keeper, scan, isOpen)
  useEffect(() => {
    if (!isPending) onProgress(scan.id, progress)
  }, [scan.id, progress, isPending, onProgress])

  const all = Array.from({ length: scan.pages }, (_, at) => pages[at])
  const read = all.flatMap((page, at) => (page ? { page, at } : []))
  const isWhole = read.length + (progress?.failed ?? 0) === scan.pages
  const isIncomplete = !isPending && progress?.inputs !== 'adding' && (progress?.total ?? 0) < scan.pages
  const elsewhere = isOpen && progress?.open === 0 ? progress.done - read.length : 0
  const titleOf = (at: number) => `Page ${at + 1}${scan.photos[at] ? ` (${scan.photos[at]})` : ''}`
  const stem = scan.name.replace(/\.[a-z][a-z\d]{1,3}$/i, '')
  const confirmRemove = async () =>
    confirm('Delete this document on all devices? Your original files are not changed.') && remove(keeper, scan)

  return (
    <article className="card">
      <header>
        <h2>{scan.photos.length > 1 ? `${scan.name} and ${scan.photos.length - 1} more` : scan.name}</h2>
        <p className="hint">
          {isOpen ? read.length : (progress?.done ?? 0)} of {count(scan.pages, 'page')}
        </p>
      </header>
      <div className="buttons">
        {isWhole && read.length > 0 && (
          <>
            <Action className="primary" run={async () => saveAs(`${stem} (searchable).pdf`, await searchablePdf(all))}>
              Download searchable PDF
            </Action>
            <Action run={async () => saveAs(`${stem}.txt`, plainText(all))}>Download text</Action>
          </>
        )}
        {(failures.length > 0 || elsewhere > 0) && <Action run={() => retry(keeper, scan)}>Retry missing pages</Action>}
        <Action run={async () => setOpen(!isOpen)}>{isOpen ? 'Close' : 'Open'}</Action>
        <Action run={confirmRemove}>Delete</Action>
      </div>
      <p className="hint">{elsewhere > 0 && `Fetching ${count(elsewhere, 'page')} from your devices…`}</p>
      <p role="alert">
        {isIncomplete ? 'Not all pages are stored. Choose the same files again to continue.' : error?.message}
      </p>
      <ul aria-label="Pages that cannot be read" className="failures">
        {failures.map(({ index, failure }) => (
          <li key={index}>
            {titleOf(index)}: {failure.message}
          </li>
        ))}
      </ul>
      <ul aria-label="Pages" className="pages">
        {read.map(({ page, at }) => (
          <PageView key={at} page={page} title={titleOf(at)} />
        ))}
      </ul>
    </article>
  )
}

const PageView = memo(({ page, title }: { page: Page; title: string }) => {
  const [url, setUrl] = useState<string>()
  useEffect(() => {
    const made = URL.createObjectURL(page.jpeg)
    setUrl(made)
    return () => URL.revokeObjectURL(made)
  }, [page.jpeg])
  return (
    <li>
      <a href={url} target="_blank" rel="noreferrer">
        <img src={url} alt={`Picture: ${title}`} loading="lazy" width={page.width} height={page.height} />
      </a>
      <div>
        <h3>{title}</h3>
        {page.text.trim() ? <p className="text">{page.text}</p> : <p className="hint">No text was found.</p>}
      </div>
    </li>
  )
})
