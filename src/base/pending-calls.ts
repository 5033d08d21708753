/** A request that waits for its reply, with whatever its sender needs to know about it. */
export type PendingCall<Reply, Details> = Details & {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: unknown) => void
}

/** Numbers the requests of an RPC protocol from 1, and holds each one until its reply arrives. */
export class PendingCalls<Reply, Details extends object = object> {
  readonly #calls = new Map<number, PendingCall<Reply, Details>>()
  #lastId = 0

  /** The pending calls by number, the oldest first. */
  readonly all: ReadonlyMap<number, PendingCall<Reply, Details>> = this.#calls

  /**
   * Calls `send` with a new number, and returns the promise of the reply. If `send` throws, the
   * call is removed, and the promise rejects.
   */
  start(details: Details, send: (id: number) => void): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId
      this.#calls.set(id, Object.assign(details, { resolve, reject }))
      try {
        send(id)
      } catch (error) {
        this.take(id)?.reject(error)
      }
    })
  }

  /** Removes a call, which the caller then settles. Returns undefined if it is not pending. */
  take(id: number): PendingCall<Reply, Details> | undefined {
    const call = this.#calls.get(id)
    this.#calls.delete(id)
    return call
  }

  rejectAll(error: unknown): void {
    for (const id of [...this.#calls.keys()]) this.take(id)?.reject(error)
  }
}
