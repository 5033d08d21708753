// Turns chosen files into documents: one for each PDF, and one for all photos together.
import { formatOf } from '../common/images.ts'
import type { Chosen } from '../common/picker.tsx'
import type { Original, Scan } from './page.ts'

export interface Source {
  /** A hash of the files, so that choosing them again continues the same job. */
  readonly id: string
  readonly scan: Scan
  readonly pages: readonly (number | File)[]
  readonly original: Original
}

async function hashOf(files: readonly File[]): Promise<string> {
  const digest = async (blob: Blob) => crypto.subtle.digest('SHA-256', await blob.arrayBuffer())
  const parts: BlobPart[] = []
  // A job compares its input files by name, so renamed photos must be another job.
  for (const file of files) parts.push(file.name, await digest(file))
  return new DataView(await digest(new Blob(parts))).getBigUint64(0).toString(36)
}

async function countPages(file: File): Promise<number> {
  const { openPdf } = await import('./pdf.ts')
  const pdf = await openPdf(file).catch((cause: Error) => {
    if (cause.name === 'PasswordException') throw new Error('has a password. Add a copy without it', { cause })
    if (cause.name === 'InvalidPDFException') throw new Error('is a damaged or incomplete PDF file', { cause })
    throw cause
  })
  pdf.close()
  if (pdf.pages === 0) throw new Error('has no pages')
  return pdf.pages
}

async function pdfSource(pdf: File): Promise<Source> {
  if (!(await pdf.slice(0, 1024).text()).includes('%PDF-')) throw new Error('is neither a PDF file nor a photo')
  const pages = Array.from({ length: await countPages(pdf) }, (_, at) => at + 1)
  const scan = { name: pdf.name, pages: pages.length, isPdf: true }
  return { id: await hashOf([pdf]), scan, pages, original: { pdf, photos: [] } }
}

async function photoSource(pages: readonly File[]): Promise<Source> {
  const photos = pages.map(({ name }) => name)
  const scan = { name: photos[0]!, pages: pages.length, isPdf: false }
  return { id: await hashOf(pages), scan, pages, original: { pdf: null, photos } }
}

/** Passes each document to `add`. Resolves with a line for each file that could not be added. */
export async function addFiles(chosen: readonly Chosen[], add: (source: Source) => Promise<void>): Promise<string[]> {
  const problems: string[] = []
  const report = (path: string) => (error: Error) => problems.push(`${path}: ${error.message}`)
  const adding: Promise<unknown>[] = []
  const photos: File[] = []
  for (const { path, file } of chosen) {
    try {
      if (await formatOf(file)) photos.push(file)
      else adding.push(add(await pdfSource(file)).catch(report(path)))
    } catch (error) {
      report(path)(error as Error)
    }
  }
  if (photos[0]) adding.push(photoSource(photos).then(add).catch(report(photos[0].name)))
  await Promise.all(adding)
  return problems
}
