// Loads tesseract.js from the application's own files. By default it would use a CDN.
import modelUrl from '@tesseract.js-data/eng/4.0.0_best_int/eng.traineddata.gz?url'
import { createWorker, OEM, PSM, type Worker } from 'tesseract.js'
import workerPath from 'tesseract.js/dist/worker.min.js?url'
import coreUrl from 'tesseract.js-core/tesseract-core-simd-lstm.wasm.js?url'
import { download } from './download.ts'
import type { Page, Picture } from './page.ts'
import { DPI } from './picture.ts'

export type Recognize = (picture: Picture) => Promise<Page>

function start(core: string, model: string): Promise<Worker> {
  // tesseract.js checks the extension of the one address, and appends a file name to the other.
  const paths = { workerPath, workerBlobURL: false, corePath: `${core}#.js`, langPath: `${model}#` }
  // If the model is bad, `createWorker` never settles, and only calls `errorHandler`.
  return new Promise((resolve, reject) => {
    createWorker('eng', OEM.LSTM_ONLY, { ...paths, cacheMethod: 'none', errorHandler: reject }).then(resolve, reject)
  })
}

/** `onProgress` gets the number of bytes so far, which tesseract.js itself does not report. */
export async function loadTesseract(onProgress: (bytes: number) => void): Promise<Recognize> {
  let bytes = 0
  const count = (more: number) => {
    bytes += more
    onProgress(bytes)
  }
  count(0)
  const [coreBytes, modelBytes] = await Promise.all([download(coreUrl, count), download(modelUrl, count)])
  const core = URL.createObjectURL(new Blob([coreBytes], { type: 'text/javascript' }))
  const model = URL.createObjectURL(new Blob([modelBytes]))
  const engine = await start(core, model).finally(() => [core, model].forEach(URL.revokeObjectURL))
  // By default, tesseract.js would read across the columns of a page.
  await engine.setParameters({ tessedit_pageseg_mode: PSM.AUTO, user_defined_dpi: String(DPI) })

  return async (picture) => {
    const { data } = await engine.recognize(picture.jpeg, { pdfTextOnly: true }, { text: true, pdf: true })
    return { ...picture, text: data.text, confidence: data.confidence, layer: new Blob([new Uint8Array(data.pdf!)]) }
  }
}
