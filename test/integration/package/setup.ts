import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Manager } from './managers.ts'
import type { Site } from './static-server.ts'

/**
 * An application in a folder of its own: `main.js` is the program, and `tabkeeper` is installed.
 */
export interface App {
  readonly folder: string
  /** Runs a command that a package of the application brought. */
  bin(name: string, ...args: string[]): Promise<string>
}

export interface Setup {
  readonly name: string
  readonly packages: readonly string[]
  /** Takes less than half a minute: part of the gate. */
  readonly quick?: true
  /** npm if left out. */
  readonly manager?: Manager
  serve(app: App): Promise<Site>
}

export const write = (folder: string, files: Readonly<Record<string, string>>): void => {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(join(folder, name, '..'), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
}
