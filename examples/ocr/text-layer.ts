// Adds invisible text to a page of a PDF, without changing what the page shows.
import {
  concatTransformationMatrix,
  drawObject,
  PDFArray,
  PDFDict,
  PDFName,
  PDFNumber,
  type PDFPage,
  popGraphicsState,
  pushGraphicsState,
  scale,
} from 'pdf-lib'

type Box = readonly [left: number, bottom: number, right: number, top: number]
type Matrix = readonly [number, number, number, number, number, number]

/** pdf.js assumes this size for a page that has none. */
const LETTER: Box = [0, 0, 612, 792]

const ifNotEmpty = (box: Box) => (box[0] < box[2] && box[1] < box[3] ? box : undefined)

/** A PDF may name any two opposite corners. */
function boxOf(array: PDFArray | undefined): Box | undefined {
  if (array?.size() !== 4) return undefined
  const at = (index: number) => array.lookup(index, PDFNumber).asNumber()
  return ifNotEmpty([Math.min(at(0), at(2)), Math.min(at(1), at(3)), Math.max(at(0), at(2)), Math.max(at(1), at(3))])
}

/** Returns the part of the page that pdf.js has drawn: the crop box, within the media box. */
function visibleBox({ node }: PDFPage): Box {
  const media = boxOf(node.context.lookupMaybe(node.getInheritableAttribute(PDFName.MediaBox), PDFArray)) ?? LETTER
  const crop = boxOf(node.CropBox()) ?? media
  const both: Box = [
    Math.max(media[0], crop[0]),
    Math.max(media[1], crop[1]),
    Math.min(media[2], crop[2]),
    Math.min(media[3], crop[3]),
  ]
  return ifNotEmpty(both) ?? media
}

/** Maps the unit square to the page as a viewer shows it, cropped and turned clockwise. */
function placementOn(page: PDFPage): Matrix {
  const [left, bottom, right, top] = visibleBox(page)
  const width = right - left
  const height = top - bottom
  switch (((page.getRotation().angle % 360) + 360) % 360) {
    case 90:
      return [0, height, -width, 0, right, bottom]
    case 180:
      return [-width, 0, 0, -height, right, top]
    case 270:
      return [0, -height, width, 0, left, top]
    default:
      return [width, 0, 0, height, left, bottom]
  }
}

/**
 * Stretches `layer`, a PDF of one page, over the page. It comes before the page's own content, which
 * may end with any transformation or clipping in effect. pdf-lib's `drawPage` can only append.
 */
export async function addTextLayer(page: PDFPage, layer: Blob): Promise<void> {
  const { doc, node } = page
  const { context } = doc
  const text = (await doc.embedPdf(await layer.arrayBuffer()))[0]!

  if (!node.Resources()) node.set(PDFName.Resources, context.obj({}))
  const resources = node.Resources()!
  if (!resources.lookupMaybe(PDFName.XObject, PDFDict)) resources.set(PDFName.XObject, context.obj({}))
  const objects = resources.lookup(PDFName.XObject, PDFDict)
  const name = objects.uniqueKey('TextLayer')
  objects.set(name, text.ref)

  const drawing = context.contentStream([
    pushGraphicsState(),
    concatTransformationMatrix(...placementOn(page)),
    scale(1 / text.width, 1 / text.height),
    drawObject(name),
    popGraphicsState(),
  ])
  // The array is copied, because other pages may share it.
  const contents = node.Contents()
  const streams = contents instanceof PDFArray ? contents.asArray() : [node.get(PDFName.Contents) ?? []].flat()
  node.set(PDFName.Contents, context.obj([context.register(drawing), ...streams]))
}
