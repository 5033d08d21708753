import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { npmInstall } from './run.ts'
import { Shell } from './shell.ts'

const COMMAND = 'tabkeeper signal --listen 127.0.0.1:0 --data ./signal'

async function says(folder: string, pattern: RegExp): Promise<void> {
  const running = new Shell(`${COMMAND} || true`, folder)
  try {
    await running.prints(pattern)
  } finally {
    await running.close()
  }
}

/**
 * Takes the compiled parts of LevelDB from the package that is installed in `folder`, as if there
 * were none for this platform. Rejects unless a server then asks for classic-level, and uses it.
 */
export async function checkOtherPlatforms(folder: string): Promise<void> {
  rmSync(join(folder, 'node_modules/tabkeeper/lib/prebuilds'), { recursive: true })
  await says(folder, /`npm install classic-level` builds it/)
  await npmInstall(['classic-level'], folder)
  await says(folder, /introducing pages at/)
}
