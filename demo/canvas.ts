import { IMAGE, TILE, TILES, TILES_PER_ROW } from './mandelbrot.ts'

type Colour = readonly [number, number, number]

const DARK: Colour = [12, 16, 26]
const LIGHT: Colour = [250, 250, 246]
const GREY = '#8a8f99'

/** `#rrggbb` */
const parse = (hex: string): Colour =>
  [1, 3, 5].map((at) => Number.parseInt(hex.slice(at, at + 2), 16)) as unknown as Colour

/** 256 colours, by a pixel's byte: from dark through the member's colour to light. */
function ramp(tint: Colour): readonly Colour[] {
  const between = (a: Colour, b: Colour, t: number): Colour =>
    [0, 1, 2].map((i) => Math.round((a[i] ?? 0) + ((b[i] ?? 0) - (a[i] ?? 0)) * t)) as unknown as Colour
  return Array.from({ length: 256 }, (_, byte) =>
    byte < 140 ? between(DARK, tint, byte / 140) : between(tint, LIGHT, ((byte - 140) / 115) ** 1.4),
  )
}

interface Done {
  /** One byte for each pixel, or a part of the visitor's photograph. */
  readonly tile: Uint8Array | ImageBitmap
  readonly tint: string
}

/** The picture: 64 tiles, each of which is blank, being computed, or done by one of the members. */
export class Canvas {
  /**
   * The tiles of the Mandelbrot set that are done: one byte for each pixel, row by row. 0
   * elsewhere.
   */
  readonly image: Uint8Array = new Uint8Array(IMAGE * IMAGE)
  readonly #element: HTMLCanvasElement
  readonly #context: CanvasRenderingContext2D
  readonly #done = new Map<number, Done>()
  /** The colours of the members that are computing the other tiles. */
  readonly #computing = new Map<number, string>()
  readonly #ramps = new Map<string, readonly Colour[]>()
  #tinted = true
  /** The number of the present picture. What was decoded for an earlier one is not shown. */
  #picture = 0

  constructor(element: HTMLCanvasElement) {
    const context = element.getContext('2d')
    if (context === null) throw new Error('This browser draws no pictures.')
    this.#element = element
    this.#context = context
    element.width = IMAGE
    element.height = IMAGE
    this.clear()
  }

  clear(): void {
    this.#picture++
    this.image.fill(0)
    this.#done.clear()
    this.#computing.clear()
    for (let tile = 0; tile < TILES; tile++) this.#paint(tile)
  }

  /** Whether each tile shows by its colour which member computed it. */
  set tinted(tinted: boolean) {
    if (tinted === this.#tinted) return
    this.#tinted = tinted
    for (const tile of this.#done.keys()) this.#paint(tile)
  }

  began(tile: number, tint: string): void {
    this.#computing.set(tile, tint)
    this.#paint(tile)
  }

  /** No member computes this tile any more. */
  dropped(tile: number): void {
    this.#computing.delete(tile)
    this.#paint(tile)
  }

  /** A tile of the Mandelbrot set. */
  done(tile: number, bytes: Uint8Array, tint: string): void {
    const { x, y } = corner(tile)
    for (let row = 0; row < TILE; row++) {
      this.image.set(bytes.subarray(row * TILE, (row + 1) * TILE), (y + row) * IMAGE + x)
    }
    this.#show(tile, { tile: bytes, tint })
  }

  /** Shows a tile of a photograph; `file` is a JPEG. Rejects if the browser cannot read it. */
  async painted(tile: number, file: Uint8Array<ArrayBuffer>, tint: string): Promise<void> {
    const picture = this.#picture
    const bitmap = await createImageBitmap(new Blob([file]))
    if (picture === this.#picture) this.#show(tile, { tile: bitmap, tint })
  }

  /** `data:image/png…` */
  png(): string {
    return this.#element.toDataURL('image/png')
  }

  #show(tile: number, done: Done): void {
    this.#computing.delete(tile)
    this.#done.set(tile, done)
    this.#paint(tile)
  }

  #paint(tile: number): void {
    const { x, y } = corner(tile)
    const context = this.#context
    const done = this.#done.get(tile)
    if (done?.tile instanceof ImageBitmap) return this.#photo(x, y, done.tile, done.tint)
    if (done !== undefined) return this.#shades(x, y, done.tile, this.#tinted ? done.tint : GREY)
    context.fillStyle = '#131822'
    context.fillRect(x, y, TILE, TILE)
    context.strokeStyle = '#232b3a'
    context.lineWidth = 1
    context.strokeRect(x + 0.5, y + 0.5, TILE - 1, TILE - 1)
    const tint = this.#computing.get(tile)
    if (tint === undefined) return
    this.#veil(x, y, tint, 0.28)
    context.strokeStyle = tint
    context.lineWidth = 5
    context.strokeRect(x + 4, y + 4, TILE - 8, TILE - 8)
  }

  #veil(x: number, y: number, tint: string, alpha: number): void {
    this.#context.globalAlpha = alpha
    this.#context.fillStyle = tint
    this.#context.fillRect(x, y, TILE, TILE)
    this.#context.globalAlpha = 1
  }

  #photo(x: number, y: number, bitmap: ImageBitmap, tint: string): void {
    this.#context.drawImage(bitmap, x, y)
    if (this.#tinted) this.#veil(x, y, tint, 0.42)
  }

  #shades(x: number, y: number, bytes: Uint8Array, tint: string): void {
    let colours = this.#ramps.get(tint)
    if (colours === undefined) {
      colours = ramp(parse(tint))
      this.#ramps.set(tint, colours)
    }
    const pixels = this.#context.createImageData(TILE, TILE)
    const { data } = pixels
    for (let i = 0; i < bytes.length; i++) {
      const colour = colours[bytes[i] ?? 0] ?? DARK
      data[4 * i] = colour[0]
      data[4 * i + 1] = colour[1]
      data[4 * i + 2] = colour[2]
      data[4 * i + 3] = 255
    }
    this.#context.putImageData(pixels, x, y)
  }
}

const corner = (tile: number): { readonly x: number; readonly y: number } => ({
  x: (tile % TILES_PER_ROW) * TILE,
  y: Math.floor(tile / TILES_PER_ROW) * TILE,
})
