// Lets a test open a recorded folder as if it had just been written there.
import { readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { onTestFinished } from 'vitest'
import { PLACE } from '../../../src/node/leveldb/own-files.ts'
import type { Recording } from '../../fixtures/recorded-folders.ts'

/** Lets `Date.now` continue a second after the recording, because jobs, links and marks expire. */
export function setClockTo({ recordedAt }: Recording<unknown>): void {
  const { now } = Date
  const offset = recordedAt + 1000 - now()
  Date.now = () => now() + offset
  onTestFinished(() => {
    Date.now = now
  })
}

/**
 * Deletes the records by which the databases in a folder notice that they were copied. A member
 * would otherwise wait ten seconds for others, and a signaling server would change its store's id.
 */
export async function openedInPlace(top: string): Promise<string> {
  const names = readdirSync(top, { recursive: true, encoding: 'utf8' })
  for (const name of names.filter((one) => basename(one) === PLACE)) {
    const db = new ClassicLevel(join(top, dirname(name)), { createIfMissing: false })
    await db.del(PLACE)
    await db.close()
  }
  return top
}
