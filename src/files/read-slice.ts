import { KeeperError } from '../base/errors.ts'
import { type FileContent, isBytesContent } from './content.ts'

/** Returns the name of a File, or null for other content. */
export const nameOf = (content: FileContent): string | null => (content instanceof File ? content.name : null)

/** Rejects with BadArguments, which explains why the content cannot be read. */
export async function readSlice(content: FileContent, from: number, to: number): Promise<Uint8Array<ArrayBuffer>> {
  if (isBytesContent(content)) return content.bytes.slice(from, to)
  const unreadable = (why: string, cause?: unknown): KeeperError => {
    const name = nameOf(content)
    const what = name === null ? 'The content' : `The file ${JSON.stringify(name)}`
    return new KeeperError('BadArguments', `${what} cannot be read: ${why}`, { path: 'content', cause })
  }
  let bytes: ArrayBuffer
  try {
    bytes = await (to - from < content.size ? content.slice(from, to) : content).arrayBuffer()
  } catch (error) {
    // Browsers report a folder like a missing file, but give it no media type.
    const missing = `it ${content.type === '' ? 'is a folder, or ' : ''}was moved or removed`
    const why = (error as Error).name === 'NotReadableError' ? 'it was changed or locked' : missing
    const other = nameOf(content) === null ? ", or the browser's space for Blobs is full" : ''
    throw unreadable(`${why} since it was chosen${other}.`, error)
  }
  if (bytes.byteLength !== to - from) throw unreadable('it is shorter than it was.')
  return new Uint8Array(bytes)
}
