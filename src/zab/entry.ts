import type { Zxid } from '../base/zxid.ts'

/**
 * One record of the replicated log. The bytes of a `txn` are opaque here. A `config` record lists
 * the voters, and a `format` record names the log format that a replica must be able to read.
 */
export interface Entry {
  readonly zxid: Zxid
  readonly kind: 'txn' | 'config' | 'format'
  readonly bytes: Uint8Array
}

export const ENTRY_KINDS = ['txn', 'config', 'format'] as const

/** The approximate size of an entry in a batch, in bytes: its content and its header. */
export const entryBytes = (entry: Entry): number => entry.bytes.length + 16
