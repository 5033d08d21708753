/**
 * One connection between a client and a replica or a ZooKeeper server: whole frames, in order. A
 * frame may hold several packets, each with ZooKeeper's 4-byte length before it.
 */
export interface FramePipe {
  send(frame: Uint8Array<ArrayBuffer>): void
  close(): void
  onframe: ((frame: Uint8Array) => void) | null
  /**
   * Called once, whichever end has closed the pipe. `full` is true if the other end closed it
   * because it accepts no more clients.
   */
  onclose: ((reason: string, full?: boolean) => void) | null
}
