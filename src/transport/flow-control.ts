/** A report is sent each time this many more bytes have been received. */
const REPORT_EVERY_BYTES = 32 * 1024

/**
 * Application-level flow control for a WebRTC data channel. The browser's `bufferedAmount` stops
 * counting bytes once they are on the wire, so it cannot limit the bytes in flight. If those exceed
 * the receiving socket's buffer, the excess is lost, and the channel stalls for seconds.
 *
 * So each side sends *reports*: text frames with the total number of bytes that it has received
 * (*taken*). All other frames are binary.
 */
export class FlowControl {
  #sent = 0
  #taken = 0
  #takenByPeer = 0
  #reported = 0
  #begun = false

  get begun(): boolean {
    return this.#begun
  }

  /** Bytes that were sent and that the peer has not yet reported as received. */
  get bytesInFlight(): number {
    return this.#sent - this.#takenByPeer
  }

  countSent(bytes: number): void {
    this.#sent += bytes
  }

  /**
   * Starts reporting, once the peer is known to support it. Returns a report to send if any bytes
   * were already received, and otherwise null.
   */
  begin(): string | null {
    this.#begun = true
    return this.#taken > 0 ? this.#report() : null
  }

  /** Counts bytes that arrived. Returns a report if one is due. */
  countTaken(bytes: number): string | null {
    this.#taken += bytes
    return this.#begun && this.#taken - this.#reported >= REPORT_EVERY_BYTES ? this.#report() : null
  }

  /** Processes a report from the peer. Returns false if the text is not a valid report. */
  takeReport(text: string): boolean {
    const taken = Number(text)
    if (!/^\d{1,15}$/.test(text) || taken > this.#sent || taken < this.#takenByPeer) return false
    this.#takenByPeer = taken
    return true
  }

  #report(): string {
    this.#reported = this.#taken
    return String(this.#taken)
  }
}
