// Measures what a page draws, to tell a scan with a long stamp from a page that has its text.
import { OPS, type PDFPageProxy } from 'pdfjs-dist/legacy/build/pdf.mjs'

export type Operators = Pick<Awaited<ReturnType<PDFPageProxy['getOperatorList']>>, 'fnArray' | 'argsArray'>

/** OCR programs write their text in this rendering mode. */
const INVISIBLE = 3

/** Returns the factor by which a matrix changes an area. */
const scaleOf = ([a = 1, b = 0, c = 0, d = 1]: Iterable<number>) => Math.abs(a * d - b * c)

export function areaOf({ view: [left = 0, bottom = 0, right = 0, top = 0] }: PDFPageProxy): number {
  return (right - left) * (top - bottom)
}

/** Returns the area of all images. pdf.js's `recordImages` misses scans that are image masks. */
export function imageAreaOf({ fnArray, argsArray }: Operators): number {
  const saved: number[] = []
  let scale = 1
  let area = 0
  for (const [at, operator] of fnArray.entries()) {
    switch (operator) {
      case OPS.save:
        saved.push(scale)
        break
      case OPS.paintFormXObjectBegin:
        saved.push(scale)
        scale *= scaleOf(argsArray[at][0] ?? [])
        break
      case OPS.restore:
      case OPS.paintFormXObjectEnd:
        scale = saved.pop() ?? scale
        break
      case OPS.transform:
        scale *= scaleOf(argsArray[at])
        break
      // An image fills the unit square.
      case OPS.paintImageXObject:
      case OPS.paintImageMaskXObject:
      case OPS.paintInlineImageXObject:
        area += scale
    }
  }
  return area
}

export const hasInvisibleText = ({ fnArray, argsArray }: Operators): boolean =>
  fnArray.some((operator, at) => operator === OPS.setTextRenderingMode && argsArray[at][0] === INVISIBLE)
