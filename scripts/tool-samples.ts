// Generates the samples of the photo converter and the OCR tool: `node scripts/tool-samples.ts`.
// They are files, because a browser that scrambles its canvases could not draw them.
import { mkdirSync, writeFileSync } from 'node:fs'
import { PDFDocument } from 'pdf-lib'
import sharp from 'sharp'
import { addScannedPage, printed } from '../test/fixtures/scans.ts'

const folder = new URL('../examples/samples/', import.meta.url)

/** The colours of the sky, the horizon and the hills. */
const LANDSCAPES = {
  Dawn: ['#54629c', '#ffd0a1', '#2b2350'],
  Forest: ['#8ec5d6', '#f3f6d8', '#0d3b2a'],
  Glacier: ['#2f7fd0', '#eaf6ff', '#1c4a73'],
  Sunset: ['#8c2f5c', '#ffb347', '#35101f'],
}

/** The sample must keep a device busy for long enough that a second one can be seen to help. */
const VIEWS = 6

const SHEETS = [
  `Notes from the lighthouse

Three keepers live on the island, and each has a logbook.
One of them leads. She reads every new entry aloud,
and it counts once two of the three have written it down.`,
  `The night of the storm

On Tuesday the leader rowed ashore and could not return.
The other two compared their books, and the one with the
latest entry took over. The lamp never went out.`,
  `The morning after

When the sea was calm, the first keeper came home.
She copied the eleven entries that she had missed,
and all three books told the same story again.`,
]

function landscape([sky, horizon, hills]: readonly string[], seed: number): Buffer {
  const ridges = [0, 1, 2, 3, 4].map((ridge) => {
    const heightAt = (x: number): number =>
      [1, 2.3, 5.1, 11.7, 29].reduce(
        (y, wave) => y + (55 / wave) * Math.sin(wave * (x / 190 + 7 * seed + 2.6 * ridge)),
        430 + 95 * ridge,
      )
    const points = Array.from({ length: 321 }, (_, at) => `${4 * at},${heightAt(4 * at)}`).join(' ')
    const shape = `polygon points="0,960 ${points} 1280,960"`
    return `<${shape} fill="${horizon}"/><${shape} fill="${hills}" opacity="${0.25 + 0.18 * ridge}"/>`
  })
  return Buffer.from(`<svg xmlns="http://www.w3.org/2000/svg" width="1920" height="1440" viewBox="0 0 1280 960">
    <linearGradient id="sky" x2="0" y2="0.5"><stop stop-color="${sky}"/><stop offset="1" stop-color="${horizon}"/></linearGradient>
    <rect width="1280" height="960" fill="url(#sky)"/>
    <circle cx="${150 + ((260 * seed) % 1000)}" cy="${370 - 200 * Math.abs(Math.sin(seed))}" r="70" fill="#fff8e6"/>
    ${ridges.join('')}
  </svg>`)
}

mkdirSync(folder, { recursive: true })
for (const [at, [name, colours]] of Object.entries(LANDSCAPES).entries())
  for (let view = 1; view <= VIEWS; view++) {
    const picture = sharp(landscape(colours, at * VIEWS + view)).jpeg({ quality: 85 })
    writeFileSync(new URL(`${name}-${view}.jpg`, folder), await picture.toBuffer())
  }

const pdf = await PDFDocument.create({ updateMetadata: false })
for (const text of SHEETS) addScannedPage(pdf, await printed(text, [360, 200]))
writeFileSync(new URL('scan.pdf', folder), await pdf.save())
