// A member's page shows the group's photos and works on them. A volunteer's page only works.
// To see how the library is used, read on in album.ts, convert.ts, photos.tsx and ../common.
import { showTool } from '../common/frame.tsx'
import type { Tool } from '../common/tool.ts'
import { QUEUE } from './album.ts'
import { Photos } from './photos.tsx'

const converter: Tool = {
  name: QUEUE,
  // Put the address of your signaling server here.
  signaling: `${location.origin.replace('http', 'ws')}/signal`,
  task: 'convert',
  startWorker: () => new Worker(new URL('./convert.ts', import.meta.url), { type: 'module' }),
  slots: 'cores',
  check: ({ result }) => result instanceof Blob && result.type === 'image/webp',
  words: {
    files: 'photos',
    item: 'photo',
    verb: 'convert',
    doing: 'converting',
    done: 'converted',
    toggle: 'Convert on this device',
  },
}

showTool(converter, Photos)
