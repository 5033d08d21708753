// Reads scanned documents on all of the user's devices. documents.ts and worker.ts use the library,
// and ../common connects the devices. The other files are the engines and the page.
import { showTool } from '../common/frame.tsx'
import type { Tool } from '../common/tool.ts'
import { QUEUE } from './documents.ts'
import { pdfOfPhotos } from './output.ts'
import { isPage } from './page.ts'
import { Reader } from './reader.tsx'

const ocr: Tool = {
  name: QUEUE,
  // Put the address of your signaling server here.
  signaling: `${location.origin.replace('http', 'ws')}/signal`,
  task: 'read',
  startWorker: () => new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' }),
  // Each slot has its own copy of both engines, so a slot for every core could exhaust a phone.
  slots: Math.min(4, navigator.hardwareConcurrency),
  // One page that cannot be embedded would block the download of its whole document.
  check: ({ result }) => isPage(result) && pdfOfPhotos([result]).then(() => true),
  words: {
    files: 'documents',
    item: 'page',
    verb: 'read',
    doing: 'reading',
    done: 'read',
    toggle: 'Read on this device',
  },
}

showTool(ocr, Reader)
