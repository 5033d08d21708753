import { KeeperError } from '../base/errors.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Step } from './layout.ts'
import type { StoredChange } from './txn-log.ts'

export interface Write {
  /**
   * The changes to write. The `commit` callback translates them into database steps, together with
   * the changes of adjacent writes. If this is a function, `commit` calls it to get the steps.
   */
  readonly changes: readonly StoredChange[] | (() => Step[])
  /** True if the write need not be fsynced (see `TxnLog.write`). */
  readonly relaxed: boolean
  /** The highest zxid known to be committed, which is stored with the changes. */
  readonly committed: Zxid
}

interface PendingWrite extends Write {
  resolve(): void
  reject(reason: unknown): void
}

/**
 * Group commit for a replica's log. Writes that are issued in one synchronous stretch of code, or
 * while `commit` is running, share the next call of `commit`. That call starts only after the
 * previous one has ended, so a crash preserves a prefix of the writes. After a failure nothing more
 * is written.
 */
export class GroupCommit {
  readonly #commit: (writes: readonly Write[]) => Promise<void>
  readonly #asFailure: (error: unknown) => KeeperError
  #waiting: PendingWrite[] = []
  #running: Promise<void> | null = null
  #failure: KeeperError | null = null

  /** `commit` makes all given writes durable, or none. `asFailure` converts its errors. */
  constructor(commit: (writes: readonly Write[]) => Promise<void>, asFailure: (error: unknown) => KeeperError) {
    this.#commit = commit
    this.#asFailure = asFailure
  }

  /** The error that has stopped all writing, or null while the log is writable. */
  get failure(): KeeperError | null {
    return this.#failure
  }

  write(write: Write): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    return new Promise<void>((resolve, reject) => {
      this.#waiting.push({ ...write, resolve, reject })
      this.#running ??= Promise.resolve().then(() => this.#run())
    })
  }

  /** Rejects everything that waits, and every later write. */
  fail(failure: KeeperError): void {
    this.#failure ??= failure
    const waiting = this.#waiting
    this.#waiting = []
    for (const { reject } of waiting) reject(failure)
  }

  /** Rejects all further writes, and resolves when the pending ones have settled. */
  async close(): Promise<void> {
    const pending = this.#running
    this.#failure ??= new KeeperError('Closed', 'the log was closed')
    await pending
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) {
      const writes = this.#waiting
      this.#waiting = []
      try {
        await this.#commit(writes)
        for (const { resolve } of writes) resolve()
      } catch (error) {
        const failure = this.#asFailure(error)
        this.fail(failure)
        // An AssertionError is the caller's bug, not a disk failure, so pass it on unchanged.
        const reason = error instanceof Error && error.name === 'AssertionError' ? error : failure
        for (const { reject } of writes) reject(reason)
      }
    }
    this.#running = null
  }
}
