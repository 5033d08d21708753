/** The position of a log entry. The page shows it as `epoch:counter`, in decimal. */
export interface Zxid {
  readonly epoch: number
  /** The first entry of an epoch has the number 1. */
  readonly counter: number
}

export function parseZxid(text: string): Zxid {
  const [epoch = 0, counter = 0] = text.split(':').map(Number)
  return { epoch, counter }
}

/** Returns a positive number if `a` is the later entry, and 0 if both are the same. */
export function compareZxids(a: string, b: string): number {
  const first = parseZxid(a)
  const second = parseZxid(b)
  return first.epoch - second.epoch || first.counter - second.counter
}

/** Converts a zxid from the library's hexadecimal `epoch:counter`. */
export const inDecimal = (zxid: string): string => zxid.replace(/\w+/g, (hex) => String(Number.parseInt(hex, 16)))
