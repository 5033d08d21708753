import type { FileProgress } from '../../files/api.ts'
import type { KeptFile } from '../../files/host.ts'
import { BlobChannel, type FileMessage, unreadable } from './blob-channel.ts'

/**
 * How long to wait after a thin client disconnects before dropping its uploads that no task refers
 * to, in milliseconds. The client may have failed over to another member, and still add the task
 * there.
 */
const KEPT_FOR_MS = 30_000

/**
 * The fields of the file store's messages (files/port.ts) that this relay reads. A null `call`
 * cancels the call with that tag.
 */
interface FromClient extends FileMessage {
  readonly call: { readonly kind: string } | null
}
interface ToClient extends FileMessage {
  readonly kind: string
  readonly progress?: FileProgress
  readonly value?: unknown
}

/**
 * Relays the file calls of a thin client (a page without a replica) between its data channel and
 * this page's worker, which stores the files. `connect` hands a port to the worker. Returns a
 * function that stops the relay.
 */
export function serveThinClientFiles(
  channel: RTCDataChannel,
  connect: (port: MessagePort) => Promise<unknown>,
): () => void {
  const { port1: files, port2 } = new MessageChannel()
  /** The kind of each pending call, by tag. `keep` uploads a file, and `open` downloads one. */
  const calls = new Map<number, string>()
  /**
   * COMPAT(0.3): The ids of the files that a client of release 0.3 has uploaded. For such a client,
   * this page's worker reserves each file, so this relay must drop them when the client is gone.
   * Remove when 0.3 is refused.
   */
  const kept: string[] = []
  /** The highest tag so far, so that this relay's own calls can use fresh ones. */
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
      // Cancel the pending calls, and release the reserved files after a delay.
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
      // A file travels in two legs: between the client and this page, and then into the store, or
      // the reverse for a download. Each leg counts as half of the total progress.
      const { done, total } = progress
      return tell({ ...data, progress: { done: call !== 'open' ? total + done : done, total: 2 * total } })
    }
    if (data.kind === 'done' || data.kind === 'failed') calls.delete(data.tag)
    const file = data.kind === 'done' && call === 'keep' ? (data.value as KeptFile) : null
    if (file?.ops !== undefined) kept.push(file.ref.id)
    tell(data)
  }
  // Tag 0 answers the client's greeting: the file store is ready.
  connect(port2).then(
    () => tell({ kind: 'done', tag: 0 }),
    () => channelOfBlobs.close(),
  )
  return () => channelOfBlobs.close()
}
