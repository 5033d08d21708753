import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

async function collectAll(): Promise<void> {
  for (let i = 0; i < 5; i++) {
    await new Promise((resolve) => setTimeout(resolve, 5))
    collect()
  }
}

/** The megabytes in use after garbage collection. */
export async function megabytesInUse(): Promise<number> {
  await collectAll()
  return Math.round(process.memoryUsage().arrayBuffers / 2 ** 20)
}

/** How many of these objects are still there after garbage collection. */
export async function stillHeld(objects: readonly WeakRef<object>[]): Promise<number> {
  await collectAll()
  return objects.filter((one) => one.deref() !== undefined).length
}
