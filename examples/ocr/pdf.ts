// Opens a PDF with pdf.js, in a page or in a Web Worker, from the application's own files.
import { getDocument, PDFDataRangeTransport, type PDFPageProxy, PDFWorker } from 'pdfjs-dist/legacy/build/pdf.mjs'
import workerUrl from 'pdfjs-dist/legacy/build/pdf.worker.min.mjs?url'
import jbig2Url from 'pdfjs-dist/wasm/jbig2.wasm?url'
import openjpegUrl from 'pdfjs-dist/wasm/openjpeg.wasm?url'
import { areaOf, hasInvisibleText, imageAreaOf, type Operators } from './coverage.ts'
import { download } from './download.ts'
import type { Picture } from './page.ts'
import { DPI, pictureOf } from './picture.ts'

const FONT_URLS = import.meta.glob<string>('./*.{pfb,ttf}', {
  base: '../../node_modules/pdfjs-dist/standard_fonts',
  query: '?url',
  import: 'default',
  eager: true,
  exhaustive: true,
})

/** Without these character maps, pdf.js finds no text in many Chinese, Japanese and Korean fonts. */
const CMAP_URLS = import.meta.glob<string>('./*.bcmap', {
  base: '../../node_modules/pdfjs-dist/cmaps',
  query: '?url&no-inline',
  import: 'default',
  eager: true,
  exhaustive: true,
})

interface Rendered {
  readonly picture: Picture
  /** True if the picture lacks an image that could not be decoded. */
  readonly isDamaged: boolean
  /** The area of the images, as a share of the page. */
  readonly imageCoverage: number
  /** True if the page has invisible text, as a scan has that was recognized before. */
  readonly hasTextLayer: boolean
}

interface OwnText {
  readonly text: string
  /** The area of the text, as a share of the page. */
  readonly textCoverage: number
}

const NO_TEXT: OwnText = { text: '', textCoverage: 0 }

/** The first page has the number 1. */
export interface Pdf {
  readonly pages: number
  /** Resolves with the page's own text, which is empty for a scan. */
  text(number: number): Promise<OwnText>
  /** Resolves with null if the file lacks the page. */
  render(number: number): Promise<Rendered | null>
  close(): void
}

/** pdf.js's own factories need a document, which a Web Worker lacks. */
class CanvasFactory {
  create(width: number, height: number) {
    const canvas = new OffscreenCanvas(width, height)
    return { canvas, context: canvas.getContext('2d', { willReadFrequently: true }) }
  }
  getNoAlphaContext(canvas: OffscreenCanvas) {
    return canvas.getContext('2d', { alpha: false, willReadFrequently: true })
  }
  reset({ canvas }: { canvas: OffscreenCanvas }, width: number, height: number) {
    Object.assign(canvas, { width, height })
  }
  destroy(created: { canvas: OffscreenCanvas }) {
    this.reset(created, 0, 0)
  }
}

class FilterFactory {
  addFilter = () => 'none'
  addAlphaFilter = () => 'none'
  addLuminosityFilter = () => 'none'
  addKnockoutFilter = () => 'none'
  destroy() {}
}

/** The image decoders load first, because pdf.js would take a failed download for a damaged page. */
async function loadDataFactory() {
  const [jbig2, openjpeg] = await Promise.all([download(jbig2Url), download(openjpegUrl)])
  const decoders: Record<string, Uint8Array> = { 'jbig2.wasm': jbig2, 'openjpeg.wasm': openjpeg }
  return class {
    async fetch({ filename }: { filename: string }): Promise<Uint8Array> {
      const url = FONT_URLS[`./${filename}`] ?? CMAP_URLS[`./${filename}`]
      return decoders[filename] ?? (url ? download(url) : Promise.reject(new Error(`${filename} is not included`)))
    }
  }
}

function startWorker(): Promise<Worker> {
  const worker = new Worker(workerUrl, { type: 'module' })
  return new Promise((resolve, reject) => {
    worker.onmessage = () => resolve(worker)
    worker.onerror = () => reject(new Error(`${workerUrl} could not be loaded`))
  })
}

/** Gives pdf.js only the parts that it requests, because every Web Worker opens the same large file. */
class FileRanges extends PDFDataRangeTransport {
  readonly #file: Blob
  #onFailure = (_: unknown): void => {}

  constructor(file: Blob) {
    super(file.size, null)
    this.#file = file
  }

  override requestDataRange(begin: number, end: number): void {
    const part = this.#file.slice(begin, end).arrayBuffer()
    part.then((bytes) => this.onDataRange(begin, new Uint8Array(bytes))).catch((error) => this.#onFailure(error))
  }

  /** Rejects if a part cannot be read, because pdf.js would wait forever. One call at a time. */
  guard<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#onFailure = reject
      work.then(resolve, reject)
    })
  }
}

async function textOf(page: PDFPageProxy): Promise<OwnText> {
  let text = ''
  let area = 0
  function write({ items }: { items: readonly { str: string; hasEOL: boolean; width: number; height: number }[] }) {
    for (const { str, hasEOL, width, height } of items) {
      text += hasEOL ? `${str}\n` : str
      area += width * height
    }
  }
  // `getTextContent` iterates over this stream, which Safari cannot do.
  await page.streamTextContent().pipeTo(new WritableStream({ write }))
  return text.trim() === '' ? NO_TEXT : { text: `${text.trimEnd()}\n`, textCoverage: area / areaOf(page) }
}

async function render(page: PDFPageProxy): Promise<Rendered> {
  const { width, height } = page.getViewport({ scale: 1 })
  let isDamaged = false
  let operators: Operators = { fnArray: [], argsArray: [] }
  // This filter only keeps the list, because `getOperatorList` would decode the images again.
  function operationsFilter(_: number, list: Operators) {
    operators = list
    return true
  }
  const picture = await pictureOf(width, height, DPI / 72, async (canvas) => {
    const viewport = page.getViewport({ scale: canvas.width / width })
    // For a screen, pdf.js would wait for the animation frames of a window.
    const task = page.render({
      canvas: canvas as unknown as HTMLCanvasElement,
      viewport,
      intent: 'print',
      operationsFilter,
    })
    // pdf.js leaves out an image that it cannot decode, and lists it as null while it draws.
    task.onContinue = (proceed: () => void) => {
      isDamaged ||= [...page.objs].some(([, image]) => image === null)
      proceed()
    }
    await task.promise
  })
  return {
    picture,
    isDamaged,
    imageCoverage: imageAreaOf(operators) / areaOf(page),
    hasTextLayer: hasInvisibleText(operators),
  }
}

/** Rejects with pdf.js's `PasswordException` or `InvalidPDFException` if the file is the cause. */
export async function openPdf(file: Blob): Promise<Pdf> {
  const BinaryDataFactory = await loadDataFactory()
  const range = new FileRanges(file)
  const port = await startWorker()
  const close = () => port.terminate()
  try {
    const loading = getDocument({
      range,
      disableAutoFetch: true,
      disableStream: true,
      worker: PDFWorker.create({ port }),
      CanvasFactory,
      FilterFactory,
      BinaryDataFactory,
      disableFontFace: true,
      // With its own JPEG decoder, pdf.js finds the same damage in every browser.
      isImageDecoderSupported: false,
    })
    const pdf = await range.guard(loading.promise)
    return {
      pages: pdf.numPages,
      text: (number) => range.guard(pdf.getPage(number).then(textOf, () => NO_TEXT)),
      render: (number) => range.guard(pdf.getPage(number).then(render, () => null)),
      close,
    }
  } catch (error) {
    close()
    throw error
  }
}
