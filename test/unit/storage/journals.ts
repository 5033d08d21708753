import type { JournalFile, JournalFiles } from '../../../src/storage/journal-files.ts'
import type { Identity } from '../../../src/storage/names.ts'

interface Kept {
  bytes: Uint8Array
  open: boolean
}

/** The private file system of one browser, in memory. */
export class MemoryJournals implements JournalFiles {
  readonly files = new Map<string, Kept>()
  /** The error of every attempt to open or read a file. */
  refusal: Error | null = null
  #room = Number.POSITIVE_INFINITY
  opened = 0
  /** An earlier worker has not closed its file yet. */
  held = false
  /** Called by every flush. */
  onFlush: () => void = () => {}

  async open(identity: Identity): Promise<JournalFile> {
    if (this.refusal !== null) throw this.refusal
    const name = nameOf(identity)
    const file = this.files.get(name) ?? { bytes: new Uint8Array(0), open: false }
    if (file.open) throw new DOMException('another worker has it', 'NoModificationAllowedError')
    this.files.set(name, file)
    this.opened++
    file.open = true
    let mine = true
    const demand = (): void => {
      if (!mine || !file.open) throw new DOMException('the handle is closed', 'InvalidStateError')
    }
    return {
      write: (bytes, { at }) => {
        demand()
        const fits = bytes.subarray(0, Math.max(0, this.#room - at))
        const longer = new Uint8Array(Math.max(file.bytes.length, at + fits.length))
        longer.set(file.bytes)
        longer.set(fits, at)
        file.bytes = longer
        return fits.length
      },
      flush: () => {
        demand()
        this.onFlush()
      },
      truncate: (length) => {
        demand()
        file.bytes = file.bytes.slice(0, length)
      },
      close: () => {
        if (mine) file.open = false
        mine = false
      },
    }
  }

  async read(identity: Identity): Promise<Uint8Array | null> {
    if (this.refusal !== null) throw this.refusal
    return this.files.get(nameOf(identity))?.bytes ?? null
  }

  async untilClosed(identity: Identity): Promise<boolean> {
    return this.files.get(nameOf(identity))?.open !== true
  }

  async remove(identity: Identity): Promise<void> {
    this.files.delete(nameOf(identity))
  }

  /** From now on no file may be longer than `room` bytes. */
  fill(room: number): void {
    this.#room = room
  }

  /** Closes all handles, as browsers may do. */
  takeAway(): void {
    for (const file of this.files.values()) file.open = false
  }
}

const nameOf = ({ ensemble, replica }: Identity): string => `${ensemble}/${replica}`
