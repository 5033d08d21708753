/** A range of keys, from `gte` to just before `lt`. */
export interface KeyRange {
  readonly gte: string
  readonly lt: string
  readonly reverse?: boolean
}

/** The ordered key-value store in which a signaling server keeps its logs. */
export interface LogDisk {
  /** Resolves with whether the disk takes changes now. */
  works(): Promise<boolean>
  /** Puts a value, or deletes the key if it is null. Changes made synchronously are atomic. */
  change(key: string, value: Uint8Array | null): void
  /** Resolves when all changes so far are durable, or with false if the disk has not taken them. */
  readonly written: Promise<boolean>
  /** Reads see all changes that were made before the call. */
  get(key: string): Promise<Uint8Array | undefined>
  entries(range: KeyRange): AsyncIterable<readonly [string, Uint8Array]>
  /** Closes the disk after all writes. */
  close(): Promise<void>
  /** True if the disk may have lost any of its earlier writes when it was opened. */
  readonly wasDamaged: boolean
  /**
   * Called before the disk is written again after a failure, because it lacks the changes since. If
   * this rejects, there is another attempt.
   */
  onrestored: () => Promise<void>
}
