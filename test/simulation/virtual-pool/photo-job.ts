/** A job whose tasks each take a photo and return a small file. */
export interface PhotoJob {
  readonly photos: number
  /** The device that adds the photos has a worker, too. */
  readonly worksAtOrigin: boolean
}

export const PHOTO_BYTES = 3_000_000
export const RESULT_BYTES = 100_000
/** The work of one photo, in milliseconds. */
export const PHOTO_MS = 2000

/** Milliseconds that an uplink needs for a file. Packets add 8 % of headers. */
export const timeOnLine = (bytes: number, mbit: number): number => (1.08 * bytes) / (mbit * 125)

/** Milliseconds, if each photo leaves its origin once, and either the uplink or no core is idle. */
export const idealOf = ({ photos, worksAtOrigin }: PhotoJob, devices: number, mbit: number): number =>
  Math.max(timeOnLine(photos * PHOTO_BYTES, mbit), (photos * PHOTO_MS) / (worksAtOrigin ? devices : devices - 1))

export interface PhotoResult {
  readonly ideal: number
  /** Milliseconds from `addAll` until the origin has all results. */
  readonly took: number
  /** How often each photo has left its origin, on average. */
  readonly left: number
  readonly ranAtOrigin: number
}
