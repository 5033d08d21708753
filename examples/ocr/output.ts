// Writes the files that the user downloads.
import { ParseSpeeds, PDFDict, PDFDocument, PDFName, type PDFObject, PDFRef } from 'pdf-lib'
import type { Page, Pages } from './page.ts'
import { addTextLayer } from './text-layer.ts'

// pdf-lib decodes the escapes in a name only in upper case. It would write the others back changed,
// and a page would lose the font or the image with that name.
const nameOf = PDFName.of
PDFName.of = (name) => nameOf(name.replace(/#[\da-f]{2}/gi, (code) => code.toUpperCase()))

/** This stands in for a page that was not read, so that the others keep their numbers. */
const noteFor = (at: number) => `[Page ${at + 1} could not be read.]`

const layerOf = (page: Page | undefined) => (page?.text.trim() ? page.layer : undefined)

async function save(pdf: PDFDocument): Promise<Blob> {
  // pdf-lib yields with timers, which are slow in a hidden tab. PDF/A-1 forbids object streams.
  const bytes = await pdf.save({ objectsPerTick: ParseSpeeds.Fast, useObjectStreams: false })
  return new Blob([bytes as Uint8Array<ArrayBuffer>], { type: 'application/pdf' })
}

/** A form feed separates the pages, as is usual for plain text. */
export const plainText = (pages: Pages): Blob =>
  new Blob([pages.map((page, at) => page?.text ?? `${noteFor(at)}\n`).join('\f')], { type: 'text/plain' })

/** Resolves with a new PDF that has each page's picture and text. */
export async function pdfOfPhotos(pages: Pages): Promise<Blob> {
  const pdf = await PDFDocument.create()
  for (const [at, page] of pages.entries()) {
    if (page === undefined) {
      pdf.addPage().drawText(noteFor(at), { x: 72, y: 750, size: 14 })
      continue
    }
    const { width, height, jpeg } = page
    const sheet = pdf.addPage([width, height])
    sheet.drawImage(await pdf.embedJpg(await jpeg.arrayBuffer()), { width, height })
    const layer = layerOf(page)
    if (layer) await addTextLayer(sheet, layer)
  }
  return save(pdf)
}

class UnchangeableError extends Error {
  constructor(reason: string, options?: ErrorOptions) {
    super(`This PDF cannot be made searchable, because ${reason}. You can still download its text.`, options)
  }
}

const hasSignature = (object: PDFObject): boolean =>
  object instanceof PDFDict && (object.has(PDFName.of('ByteRange')) || object.values().some(hasSignature))

/** An edited PDF may reuse an object's number. pdf-lib would write both objects, and break the file. */
function dropReplacedObjects({ context }: PDFDocument): void {
  const refs = context.enumerateIndirectObjects().map(([ref]) => ref)
  refs.sort((a, b) => a.objectNumber - b.objectNumber || a.generationNumber - b.generationNumber)
  for (const [at, ref] of refs.entries()) if (refs[at + 1]?.objectNumber === ref.objectNumber) context.delete(ref)
}

/**
 * A linearized PDF refers to its title and author in a trailer at its start. If the trailers are
 * streams, pdf-lib keeps only the last one.
 */
function restoreInfo({ context }: PDFDocument, bytes: ArrayBuffer): void {
  const start = new TextDecoder('latin1').decode(bytes.slice(0, 4096))
  const [, number, generation] = /\/Linearized\b.*?\/Info\s+(\d+)\s+(\d+)\s+R/s.exec(start) ?? []
  if (number !== undefined) context.trailerInfo.Info ??= PDFRef.of(Number(number), Number(generation))
}

/**
 * Resolves with the original and a text layer on each scanned page. Pages that are typed, empty or
 * were not read stay as they are. Rejects with a message for the user if it cannot be changed.
 */
export async function withTextLayers(original: Blob, pages: Pages): Promise<Blob> {
  const layers = pages.map(layerOf)
  if (!layers.some(Boolean)) return original
  const bytes = await original.arrayBuffer()
  try {
    const options = { ignoreEncryption: true, updateMetadata: false, parseSpeed: ParseSpeeds.Fast }
    const pdf = await PDFDocument.load(bytes, options)
    if (pdf.isEncrypted) throw new UnchangeableError('it is protected against changes')
    dropReplacedObjects(pdf)
    restoreInfo(pdf, bytes)
    if (pdf.context.enumerateIndirectObjects().some(([, object]) => hasSignature(object)))
      throw new UnchangeableError('that would invalidate its signature')
    // pdf.js and pdf-lib repair a file differently, so the text could land on the wrong pages.
    if (pdf.getPageCount() !== pages.length) throw new UnchangeableError('its list of pages is damaged')
    for (const [at, layer] of layers.entries()) if (layer) await addTextLayer(pdf.getPage(at), layer)
    return await save(pdf)
  } catch (cause) {
    throw cause instanceof UnchangeableError ? cause : new UnchangeableError('it is damaged or too large', { cause })
  }
}
