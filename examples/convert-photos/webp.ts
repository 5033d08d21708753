// Adds a colour profile to a WebP file, which the encoder cannot do. The file is a RIFF container.

const RIFF_HEADER_BYTES = 12
/** The chunk VP8X comes first if the file has optional parts, such as transparency. */
const VP8X_BYTES = 18
const HAS_PROFILE = 0x20

function chunk(name: string, ...parts: BlobPart[]): Blob {
  const data = new Blob(parts)
  return new Blob([name, littleEndian(data.size, 4), data, new Uint8Array(data.size % 2)])
}

const littleEndian = (value: number, length: number) => Uint8Array.from({ length }, (_, at) => value >>> (8 * at))

export function withProfile(webp: ArrayBuffer, { width, height }: ImageData, profile: BlobPart): Blob {
  const chunks = new Uint8Array(webp, RIFF_HEADER_BYTES)
  const isExtended = String.fromCharCode(...chunks.subarray(0, 4)) === 'VP8X'
  const flags = HAS_PROFILE | (isExtended ? chunks[8]! : 0)
  const features = chunk('VP8X', littleEndian(flags, 4), littleEndian(width - 1, 3), littleEndian(height - 1, 3))
  return chunk('RIFF', 'WEBP', features, chunk('ICCP', profile), chunks.subarray(isExtended ? VP8X_BYTES : 0))
}
