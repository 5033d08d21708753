import { KeeperError } from '../base/errors.ts'
import { PendingCalls } from '../base/pending-calls.ts'

/** Tracks the pending `reconfig` calls, and settles each when the Zab core answers with its tag. */
export class Reconfigs {
  readonly #waiting = new PendingCalls<void>()

  /** Calls `ask` with the tag that the answer will carry. */
  wait(ask: (tag: number) => void): Promise<void> {
    return this.#waiting.start({}, ask)
  }

  answered(tag: number, error: string | null): void {
    const waiting = this.#waiting.take(tag)
    if (error === null) waiting?.resolve()
    else if (error === 'NotLeading') {
      waiting?.reject(new KeeperError('ConnectionLoss', 'this replica does not lead', { outcome: 'not-applied' }))
    } else waiting?.reject(new KeeperError(error as 'NewConfigNoQuorum', `reconfig: ${error}`))
  }

  end(): void {
    this.#waiting.rejectAll(new KeeperError('Closed', 'this replica has ended'))
  }
}
