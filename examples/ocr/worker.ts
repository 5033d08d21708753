// Runs in Web Workers, at members and at volunteers. One task reads one page.
import { NonRetryable, serveTasks } from 'tabkeeper'
import type { Tasks } from './documents.ts'
import { openPdf } from './pdf.ts'
import { pictureOfPhoto } from './picture.ts'
import { readPage } from './read-page.ts'
import { loadTesseract, type Recognize } from './tesseract.ts'

/** A setup lasts for one job, so this variable keeps the model for the next document. */
let model: Recognize | undefined

serveTasks<Tasks>({
  async read(page, { shared, setup, progress }) {
    const load = async () => (model ??= await loadTesseract((bytes) => progress({ bytes })))
    const recognize = await setup(load, undefined, { key: 'model' })
    progress(null)
    if (typeof page !== 'number') return recognize(await pictureOfPhoto(page))
    const open = () => openPdf(shared.pdf!)
    const pdf = await setup(open, ({ close }) => close(), { key: 'pdf' })
    const read = await readPage(pdf, page, recognize)
    if (read === null) throw new NonRetryable('is damaged in the PDF file')
    return read
  },
})
