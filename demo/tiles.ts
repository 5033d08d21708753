import type { JobResult, Labels, TaskContext } from '../src/index.ts'
import { TILE, TILES } from './mandelbrot.ts'
import { GUEST } from './names.ts'

export const QUEUE = 'mandelbrot'
export const TILE_NUMBERS: readonly number[] = Array.from({ length: TILES }, (_, tile) => tile)

/** What all tiles of one picture have in common. */
export interface Picture {
  /** The id of the run, which is one painting of a picture. */
  readonly run: string
  readonly samples: number
  /** The visitor's photograph, or null for the Mandelbrot set. */
  readonly photo: Blob | null
}

export interface Tile {
  /** The tile's tint: the index of its tab's letter, or `GUEST`. */
  readonly name: number
  /** One byte for each pixel of the Mandelbrot set, or a JPEG file for a photograph. */
  readonly bytes: Uint8Array
}

export interface Jobs {
  readonly paint: { readonly in: number; readonly out: Tile; readonly shared: Picture }
}

/** A handler for tiles, with the options of its worker. */
export interface Painter {
  readonly paint: (tile: number, context: TaskContext<Picture>) => Promise<Tile>
  readonly slots: number
  readonly labels: Labels
}

export type DoneTile = Pick<JobResult<Tile>, 'index' | 'value' | 'by'>

export type Show = (result: JobResult<Tile>) => void

/** Checks the shape of a guest's result. The demo does not check the pixels. */
export function isTile(value: unknown): boolean {
  const { bytes, name } = Object(value) as Partial<Tile>
  const isPicture = bytes instanceof Uint8Array && bytes.length > 0 && bytes.length <= 4 * TILE * TILE
  return isPicture && name === GUEST
}
