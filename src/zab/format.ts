/**
 * The log format: what a replica must understand to read and apply the log. Tabs stay open for
 * weeks, so one ensemble runs mixed versions of the library. A newer format takes effect at a log
 * record, once all voters and all learners of the leader can read it. A replica that meets a format
 * that it cannot read stops with `UpdateNeeded`; it neither skips entries nor guesses.
 */
import { KeeperError } from '../base/errors.ts'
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
  if (required > known) throw new KeeperError('UpdateNeeded', formatTooNew(required, known))
}

/** The format that begins at this record. */
function formatFrom(entry: Entry | null): number {
  if (entry?.kind === 'format') return decodeFormat(entry.bytes)
  return entry?.kind === 'config' ? formatOf(decodeConfig(entry.bytes)) : FIRST_FORMAT
}

export const formatTooNew = (required: number, known: number): string =>
  `the log has format ${required}, this version knows ${known}: reload the page, or update the package`
