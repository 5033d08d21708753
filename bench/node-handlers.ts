import { openAsBlob } from 'node:fs'
import { copyFile } from 'node:fs/promises'
import { builtPackage } from '../test/fixtures/prebuilt.ts'

const { pathOf, serveTasks, tempPath } = await builtPackage()
// The system's own figure would include the parent's memory at the time of the fork.
let peak = 0
setInterval(() => {
  peak = Math.max(peak, process.memoryUsage.rss())
}, 5)

serveTasks({
  async copy(file: Blob, context) {
    const output = tempPath(context)
    await copyFile(await pathOf(file, context), output)
    return openAsBlob(output)
  },
  peak: () => peak,
})
