// Writes the smallest useful ONNX model. The numbers are those of the fields in onnx.proto.

/** Encodes a field of a protocol buffer: a number, a text, or a message with these fields. */
function field(number: number, value: number | string | readonly number[][]): number[] {
  if (typeof value === 'number') return [...varint(number * 8), ...varint(value)]
  const bytes = typeof value === 'string' ? [...new TextEncoder().encode(value)] : value.flat()
  return [...varint(number * 8 + 2), ...varint(bytes.length), ...bytes]
}

const varint = (n: number): number[] => (n < 128 ? [n] : [(n % 128) + 128, ...varint(n >> 7)])

const FLOAT = 1
const INT64 = 7
/** The type of an attribute that is an integer. */
const INT = 2

/** Returns a model that converts this many token ids to floats, and refuses other inputs. */
export function tinyModel(tokens: number): Uint8Array {
  const dimensions = [1, tokens].map((size) => field(1, [field(1, size)]))
  const tensor = (name: string, type: number): number[][] => [
    field(1, name),
    field(2, [field(1, [field(1, type), field(2, dimensions)])]),
  ]
  const toFloat = field(5, [field(1, 'to'), field(3, FLOAT), field(20, INT)])
  const graph = [
    field(1, [field(1, 'input_ids'), field(2, 'last_hidden_state'), field(4, 'Cast'), toFloat]),
    field(2, 'tiny'),
    field(11, tensor('input_ids', INT64)),
    field(12, tensor('last_hidden_state', FLOAT)),
  ]
  const formatVersion = field(1, 8)
  const operatorSet = field(8, [field(2, 13)])
  return new Uint8Array([...formatVersion, ...field(7, graph), ...operatorSet])
}
