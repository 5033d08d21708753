// Shows one document: its pages as they arrive, those that cannot be read, and its downloads.
import { memo, useState } from 'react'
import type { Keeper } from 'tabkeeper'
import { Action } from '../common/action.tsx'
import { useFailures, useLoaded } from '../common/loaded.ts'
import { useObjectUrl } from '../common/object-url.ts'
import { saveAs } from '../common/save.ts'
import { count } from '../common/status.ts'
import { remove, type StoredScan, usePages } from './documents.ts'
import { withoutNeedlessLayers } from './old-data.ts'
import { originalOf } from './original.ts'
import { pdfOfPhotos, plainText, withTextLayers } from './output.ts'
import { isDoubtful, type Original, type Page } from './page.ts'

interface Props {
  readonly keeper: Keeper
  readonly stored: StoredScan
  readonly isNewest: boolean
}

export function ScanView({ keeper, stored, isNewest }: Props) {
  const { job, progress, scan } = stored
  // An open document has all its pictures in memory, so older ones open only on request.
  const [isOpen = isNewest, setOpen] = useState<boolean>()
  const { pages, error } = usePages(stored, isOpen)
  const failures = useFailures(stored)
  // A PDF may be large, so only an open document fetches it, ahead of the download.
  const original = useLoaded(scan.isPdf && !isOpen ? null : job.id, (signal) => job.shared<Original>({ signal }))
  const photos = original?.photos ?? scan.photos ?? []
  const [note, setNote] = useState('')

  const all = Array.from({ length: scan.pages }, (_, at) => pages[at])
  const read = all.flatMap((page, at) => (page ? { page, at } : []))
  const doubtful = read.filter(({ page }) => isDoubtful(page)).map(({ at }) => at + 1)
  const isIncomplete = progress.inputs === 'incomplete'
  const isWhole = read.length + progress.failed === scan.pages
  const elsewhere = isOpen && progress.open === 0 ? progress.done - read.length : 0
  const titleOf = (at: number) => `Page ${at + 1}${photos[at] ? ` (${photos[at]})` : ''}`
  const stem = scan.name.replace(/\.[a-z][a-z\d]{1,3}$/i, '')
  const confirmRemove = async () =>
    confirm('Delete this document on all devices? Your original files are not changed.') && remove(keeper, stored)

  async function downloadPdf() {
    setNote('Fetching the original… If the device that has it is away, choose the same file again here.')
    const { pdf } = await originalOf(job).finally(() => setNote(''))
    const searchable = pdf ? await withTextLayers(pdf, await withoutNeedlessLayers(pdf, all)) : await pdfOfPhotos(all)
    const isUnchanged = searchable === pdf
    if (isUnchanged) setNote('The PDF is unchanged, because each page has text, is empty or was not read.')
    saveAs(isUnchanged ? `${stem}.pdf` : `${stem} (searchable).pdf`, searchable)
  }

  return (
    <article className="card">
      <header>
        <h2>{!scan.isPdf && scan.pages > 1 ? `${scan.name} and ${scan.pages - 1} more` : scan.name}</h2>
        <p className="hint">
          {isOpen ? read.length : progress.done} of {count(scan.pages, 'page')}
        </p>
      </header>
      <div className="buttons">
        {isWhole && read.length > 0 && (
          <>
            <Action className="primary" run={downloadPdf}>
              Download searchable PDF
            </Action>
            <Action run={async () => saveAs(`${stem}.txt`, plainText(all))}>Download text</Action>
          </>
        )}
        {(failures.length > 0 || elsewhere > 0) && <Action run={() => job.retry()}>Retry missing pages</Action>}
        <Action run={async () => setOpen(!isOpen)}>{isOpen ? 'Close' : 'Open'}</Action>
        <Action run={confirmRemove}>Delete</Action>
      </div>
      <p className="hint">{elsewhere > 0 && `Fetching ${count(elsewhere, 'page')} from your devices…`}</p>
      <p className="hint">{note}</p>
      <p className="doubtful">
        {doubtful.length > 0 && `Check the text of ${doubtful.length > 1 ? 'pages' : 'page'} ${doubtful.join(', ')}.`}
      </p>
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
  const url = useObjectUrl(page.jpeg)
  return (
    <li>
      <a href={url} target="_blank" rel="noreferrer">
        <img src={url} alt={`Picture: ${title}`} loading="lazy" width={page.width} height={page.height} />
      </a>
      <div>
        <h3>{title}</h3>
        {page.hasOwnText && !page.layer && (
          <p className="hint">This page already has text, so it stays as it is in the PDF.</p>
        )}
        {isDoubtful(page) && (
          <p className="doubtful">Read with low confidence. Is the page upright, sharp and in English?</p>
        )}
        {page.text.trim() ? <p className="text">{page.text}</p> : <p className="hint">No text was found.</p>}
      </div>
    </li>
  )
})
