// The file format of a recorded tree. scripts/record/trees.ts writes it, and tests open it.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import type { Zxid } from '../../../src/base/zxid.ts'
import { RECORDINGS } from '../../fixtures/recordings.ts'
import type { FileQueueTabs } from './file-queue-tabs.ts'

/** What a server and one browser have stored. All bytes are in base64. */
interface Recording<Notes> {
  readonly wall: number
  readonly zxid: Zxid
  readonly snapshot: readonly string[]
  readonly files: readonly { readonly id: string; readonly bytes: string; readonly digests: string | null }[]
  /** What the application knew when it stopped, such as the items that it had run. */
  readonly notes: Notes
}

const pathOf = (release: string, scene: string): string => join(RECORDINGS, release, `tree-${scene}.json.gz`)
const encode = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')
const decode = (text: string): Uint8Array<ArrayBuffer> => new Uint8Array(Buffer.from(text, 'base64'))

export function saveTree({ server, browser }: FileQueueTabs, release: string, scene: string, notes?: unknown): void {
  const recording: Recording<unknown> = {
    wall: server.wall,
    zxid: server.server.applied,
    snapshot: Array.from(server.server.snapshot(), encode),
    files: Array.from(browser.store.files, ([id, { bytes, digests }]) => ({
      id,
      bytes: encode(bytes),
      digests: digests && encode(digests),
    })),
    notes,
  }
  writeFileSync(pathOf(release, scene), gzipSync(JSON.stringify(recording), { level: 9 }))
}

/** Loads a recording into tabs that have no page yet, and returns its notes. */
export function loadTree<Notes = undefined>({ server, browser }: FileQueueTabs, release: string, scene: string): Notes {
  const text = gunzipSync(readFileSync(pathOf(release, scene))).toString()
  const { wall, zxid, snapshot, files, notes }: Recording<Notes> = JSON.parse(text)
  server.restore(zxid, snapshot.map(decode), wall)
  for (const { id, bytes, digests } of files)
    browser.store.files.set(id, { bytes: decode(bytes), digests: digests === null ? null : decode(digests) })
  return notes
}
