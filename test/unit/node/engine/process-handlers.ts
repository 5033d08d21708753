import { openAsBlob, writeFileSync } from 'node:fs'
import { tempPath } from '../../../../src/node/processes/temp-files.ts'
import { serveTasks } from '../../../../src/task-worker/runners/serve-tasks.ts'

let isBroken = false

/** An engine that stays broken after `poison`, and has an uncaught error for `unreadable`. */
serveTasks({
  async read(input: string): Promise<number> {
    isBroken ||= input === 'poison'
    if (isBroken) throw new Error('invalid dimensions')
    if (input !== 'unreadable') return process.pid
    await new Promise((resolve) => {
      setTimeout(() => {
        setTimeout(resolve, 50)
        throw new Error('an expected uncaught error')
      })
    })
    return process.pid
  },
  meta: (_, context): unknown => context.meta,
  async write(n: number, context): Promise<Blob> {
    if (n === 30) throw new Error('invalid dimensions')
    const path = tempPath(context)
    writeFileSync(path, `${n} `.repeat(10_000))
    return openAsBlob(path)
  },
})
