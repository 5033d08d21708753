import type { FileProgress } from '../../files/api.ts'
import type { KeptFile } from '../../files/host.ts'
import { BlobChannel, type FileMessage, unreadable } from './blob-channel.ts'

/**
 * How long files without a task are kept after a thin client is gone, in milliseconds. It may have
 * connected to another member, and write the task there.
 */
const KEPT_FOR_MS = 30_000

/** Messages of files/port.ts: from the thin client, and to it. */
interface FromClient extends FileMessage {
  readonly call: { readonly kind: string } | null
}
interface ToClient extends FileMessage {
  readonly kind: string
  readonly progress?: FileProgress
  readonly value?: unknown
}

/**
 * Connects a page without a replica to this page's files. `connect` gives the port to this page's
 * worker, which holds them. Returns a function that ends this.
 */
export function serveThinClientFiles(
  channel: RTCDataChannel,
  connect: (port: MessagePort) => Promise<unknown>,
): () => void {
  const { port1: files, port2 } = new MessageChannel()
  const calls = new Map<number, string>()
  /** The ids of files that this page's worker has reserved for a client of the previous release. */
  const kept: string[] = []
  let tag = 0
  const channelOfBlobs = new BlobChannel(channel, {
    received: (message) => {
      const { call } = message as FromClient
      if (call === null) channelOfBlobs.forget(message.tag)
      else calls.set(message.tag, call.kind)
      tag = Math.max(tag, message.tag)
      files.postMessage(message)
    },
    arriving: (message, done, total) =>
      tell({ kind: 'progress', tag: message.tag, progress: { done, total: 2 * total } }),
    lost: (message) => tell(unreadable(message.tag)),
    closed: () => {
      for (const one of calls.keys()) files.postMessage({ tag: one, call: null })
      setTimeout(() => {
        for (const id of kept) files.postMessage({ tag: ++tag, call: { kind: 'drop', id } })
      }, KEPT_FOR_MS)
    },
  })
  const tell = (message: ToClient): void => channelOfBlobs.post(message)
  files.onmessage = ({ data }: MessageEvent<ToClient>) => {
    const call = calls.get(data.tag)
    const { progress } = data
    if (progress !== undefined) {
      // The way between the client and this page counts as one half of all bytes.
      const { done, total } = progress
      return tell({ ...data, progress: { done: call !== 'open' ? total + done : done, total: 2 * total } })
    }
    if (data.kind === 'done' || data.kind === 'failed') calls.delete(data.tag)
    const file = data.kind === 'done' && call === 'keep' ? (data.value as KeptFile) : null
    if (file?.ops !== undefined) kept.push(file.ref.id)
    tell(data)
  }
  connect(port2).then(
    () => tell({ kind: 'done', tag: 0 }),
    () => channelOfBlobs.close(),
  )
  return () => channelOfBlobs.close()
}
