// Files in virtual time have only zeros, so that stores need no memory.
import { crc32 } from 'node:zlib'
import { type Hash, pieceSpan } from '../../../src/files/pieces.ts'
import type { FileStore } from '../../../src/files/store.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** Has what the library uses of a Blob. A real one is read outside of virtual time. */
export const zeros = (size: number): Blob =>
  ({
    size,
    type: '',
    [Symbol.toStringTag]: 'Blob',
    arrayBuffer: async () => new ArrayBuffer(size),
    slice: (from: number, to: number) => ({ arrayBuffer: async () => new ArrayBuffer(to - from) }),
  }) as unknown as Blob

/** A cheap checksum. It still tells a piece with other content from one that was never written. */
export const hashOfZeros: Hash = async (bytes) => new Uint8Array(new Uint32Array(8).fill(crc32(bytes)).buffer)

export function storeOfZeros(): FileStore {
  const files = new Map<string, { readonly size: number; digests: Bytes | null }>()
  const reader = (size: number) => async (index: number) => {
    const [from, to] = pieceSpan(size, index)
    return new Uint8Array(to - from)
  }
  return {
    async find(id) {
      const { size = 0, digests = null } = files.get(id) ?? {}
      return digests && { size, digests, read: reader(size), blob: async () => new Blob() }
    },
    async draft(id, size) {
      const file = { size, digests: null as Bytes | null }
      files.set(id, file)
      const finish = async (digests: Bytes): Promise<void> => {
        file.digests = digests
      }
      return { isNew: true, read: reader(size), write: async () => {}, finish, close: async () => {} }
    },
    remove: async (id) => void files.delete(id),
    list: async () => [...files].map(([id, { size }]) => ({ id, bytes: size })),
    room: async () => 1e10,
  }
}
