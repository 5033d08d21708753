/** A place in the drawing of the ensemble, in the units of its view box. */
export interface Point {
  readonly x: number
  readonly y: number
}

/** A rectangle around its centre. */
export interface Box extends Point {
  readonly width: number
  readonly height: number
}

export const SIZE = { width: 330, height: 300 }
export const CENTRE: Point = { x: 165, y: 146 }
/** The radius of a member's disc at full size. */
export const NODE = 27
const RADIUS = 92
/** A letter of a label is at most this wide, and this high. */
const LETTER = { width: 7.5, height: 16 }
/** Room beside a label, for its outline. */
const MARGIN = 4
/** Where a label may be, as directions from its member, in order of preference. */
const DIRECTIONS = [90, 0, 180, 270, 45, 135, 315, 225].map((degrees) => (degrees * Math.PI) / 180)

/** The place of the member at `index` among `count`, clockwise from the top. */
export function placeOf(index: number, count: number): Point {
  const angle = (index / count) * 2 * Math.PI - Math.PI / 2
  return {
    x: Math.round(CENTRE.x + RADIUS * Math.cos(angle) * 1.2),
    y: Math.round(CENTRE.y + RADIUS * Math.sin(angle)),
  }
}

/** The factor by which discs shrink, so that `count` of them have room. */
export const scaleOf = (count: number): number => Math.min(1, 7 / count)

/** What a member's disc covers, with its outer ring, and with the crown if it leads. */
export function discOf({ x, y }: Point, scale: number, leads: boolean): Box {
  const width = 2 * (NODE + 5) * scale
  const crown = leads ? 16 * scale : 0
  return { x, y: y - crown / 2, width, height: width + crown }
}

/** The area that both boxes cover. */
export function overlap(a: Box, b: Box): number {
  const across = Math.min(a.x + a.width / 2, b.x + b.width / 2) - Math.max(a.x - a.width / 2, b.x - b.width / 2)
  const down = Math.min(a.y + a.height / 2, b.y + b.height / 2) - Math.max(a.y - a.height / 2, b.y - b.height / 2)
  return Math.max(0, across) * Math.max(0, down)
}

/**
 * The place for a label next to `disc`, within the drawing, that covers least of `taken`. The label
 * of the topmost member is not below it, because links leave it downwards.
 */
export function labelOf(text: string, disc: Box, taken: readonly Box[]): Box {
  const [width, height] = [text.length * LETTER.width + 2 * MARGIN, LETTER.height]
  const isTopmost = disc.x === CENTRE.x && disc.y < CENTRE.y
  const boxAt = (angle: number, gap: number): Box => {
    const x = disc.x + (Math.round(Math.cos(angle)) * (disc.width + width)) / 2
    const y = disc.y + (Math.round(Math.sin(angle)) * (disc.height + height + 2 * gap)) / 2
    return { x: Math.min(Math.max(x, width / 2), SIZE.width - width / 2), y: Math.max(y, height / 2), width, height }
  }
  // In a crowd, a label may have to move one line further.
  const boxes = [0, height].flatMap((gap) => DIRECTIONS.slice(isTopmost ? 1 : 0).map((angle) => boxAt(angle, gap)))
  const covered = (box: Box): number => Math.round(taken.reduce((sum, other) => sum + overlap(box, other), 0))
  return boxes.reduce((best, box) => (covered(box) < covered(best) ? box : best))
}
