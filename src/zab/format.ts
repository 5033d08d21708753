/**
 * The log format: the version of the library that a replica needs to read and apply the log. A
 * leader raises it to its own version with the first record of its epoch (`startBroadcast`). A
 * replica that meets a higher format stops with `UpdateNeeded`; it neither skips entries nor guesses.
 */
import { newerData } from '../base/version.ts'
import type { Entry } from './entry.ts'
import type { DurableChange } from './facts.ts'
import { decodeConfig, decodeFormat, FIRST_FORMAT, formatOf } from './membership.ts'
import type { PeerStart } from './options.ts'

/** Returns the format that a replica must be able to read before it may write these changes. */
export function formatRequired(changes: readonly DurableChange[]): number {
  let required = FIRST_FORMAT
  for (const change of changes) {
    if (change.kind === 'append') for (const entry of change.entries) required = Math.max(required, formatFrom(entry))
    else if (change.kind === 'install') required = Math.max(required, formatFrom(change.config))
  }
  return required
}

/** Returns the highest format that any record of this log requires. */
export const formatOfLog = ({ baseConfig, entries }: Pick<PeerStart, 'baseConfig' | 'entries'>): number =>
  entries.reduce((most, entry) => Math.max(most, formatFrom(entry)), formatFrom(baseConfig))

/** Throws `UpdateNeeded` if this log needs a higher format than `known`. */
export function demandReadable(log: Parameters<typeof formatOfLog>[0], known: number): void {
  const required = formatOfLog(log)
  if (required > known) throw newerData(required, known)
}

/** The format that begins at this record. */
function formatFrom(entry: Entry | null): number {
  if (entry?.kind === 'format') return decodeFormat(entry.bytes)
  return entry?.kind === 'config' ? formatOf(decodeConfig(entry.bytes)) : FIRST_FORMAT
}
