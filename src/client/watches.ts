import { swallow } from '../base/debug.ts'
import { abortedBySignal, type KeeperError } from '../base/errors.ts'
import { parentOf } from '../base/paths.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { BroughtNode, WatcherEvent } from '../jute/headers.ts'
import { ADD_WATCH_MODES, EVENT_TYPES, WATCHER_TYPES } from '../jute/opcodes.ts'
import { unlessAborted } from './abort.ts'
import type { WatchEvent, WatchEventType, WatchNotice } from './api.ts'
import { checkPath, checkSignal, refuse } from './arguments.ts'
import type { Chroot } from './chroot.ts'
import type { Requests } from './requests.ts'
import { resumePackets, rewatchPackets } from './rewatch.ts'
import { ServerWatches } from './server-watches.ts'
import { bring } from './watch-node.ts'
import { type OneShotKind, type WatchMode, WatchRegistry } from './watch-registry.ts'
import { WatchStream } from './watch-stream.ts'

export type WatchListener = (event: WatchEvent) => void

export interface StreamOptions {
  readonly recursive?: boolean
  readonly signal?: AbortSignal
  /**
   * If true, the stream outlives its session and continues with the client that replaces this one.
   */
  readonly lasting?: boolean
  /**
   * Gets the notices synchronously, in place of the stream's reader, who then only learns of its
   * end. The first notice is a `resync`, when the watch is set.
   */
  readonly listener?: (notice: WatchNotice) => void
}

interface WatchParts {
  readonly requests: Requests
  readonly chroot: Chroot
  readonly registry: WatchRegistry<WatchListener | WatchStream>
  readonly onServer: ServerWatches
}

const TYPES = new Map<number, WatchEventType>(
  (['NodeCreated', 'NodeDeleted', 'NodeDataChanged', 'NodeChildrenChanged'] as const).map((type) => [
    EVENT_TYPES[type],
    type,
  ]),
)

/**
 * The watches of a client: their listeners, their streams (the iterators that `watch()` returns),
 * and the requests that set and remove them. `stream` and `addPersistent` take client paths.
 * Everything else uses server paths, which include the client's chroot.
 *
 * A server before ZooKeeper 3.9 keeps only one watch per client and path, so a new watch would
 * replace that of a stream. On such a server, later watches of the path *share* the stream's watch:
 * they are registered here, and receive its events.
 */
export class Watches {
  /** Sends requests in the current session. */
  #requests: Requests
  readonly #chroot: Chroot
  readonly #onError: (error: unknown) => void
  /** The listeners, by path and kind of watch. */
  readonly #registry = new WatchRegistry<WatchListener | WatchStream>()
  /** The streams that are open. */
  readonly #streams = new Set<WatchStream>()
  /** Tracks which watches the server holds for streams, and which pending requests rely on them. */
  readonly #onServer: ServerWatches

  /** `coexist` returns true if the server can keep several watches per client and path. */
  constructor(requests: Requests, chroot: Chroot, onError: (error: unknown) => void, coexist: () => boolean) {
    this.#requests = requests
    this.#chroot = chroot
    this.#onError = onError
    this.#onServer = new ServerWatches(coexist)
  }

  /** For `removeWatches` in callback-watches.ts. */
  get parts(): WatchParts {
    return { requests: this.#requests, chroot: this.#chroot, registry: this.#registry, onServer: this.#onServer }
  }

  /** Switches to the next session, whose first connection restores all watches. */
  continueWith(requests: Requests, coexist: () => boolean): this {
    this.#requests = requests
    this.#onServer.coexist = coexist
    return this
  }

  /**
   * Prepares a read that sets a one-shot watch, unless `listener` is undefined. The caller must put
   * the returned flag `watch` into the request. It must call `register` when the reply arrives,
   * because the watch is active only from then on, and `settled` when the read has settled.
   */
  arm(path: string, listener: WatchListener | undefined) {
    if (listener === undefined) return { watch: false, register: () => undefined, settled: () => undefined }
    if (typeof listener !== 'function') throw refuse('watch', 'must be a function')
    const isShared = this.#onServer.mustShare(path)
    return {
      watch: !isShared,
      register: (kind: OneShotKind) => this.#registry.addOneShot(kind, path, listener),
      settled: this.#expect(path, isShared),
    }
  }

  /**
   * Sets a persistent watch, and resolves with a stream of its events. `onSet` is called
   * synchronously when the watch is set.
   */
  async stream(path: string, options: StreamOptions, onSet: (stream: WatchStream) => void): Promise<WatchStream> {
    const { recursive = false, signal, lasting = false, listener } = options
    checkSignal(signal)
    if (signal?.aborted) throw abortedBySignal(signal, path)
    checkPath(path)
    const stop = (): void => stream.end(null)
    const released = (): void => {
      signal?.removeEventListener('abort', stop)
      this.#removeStream(stream)
    }
    const stream = new WatchStream(path, recursive ? 'persistentRecursive' : 'persistent', lasting, released, listener)
    const begin = (): void => {
      listener?.({ type: 'resync', path, zxid: ZXID_NONE })
      onSet(stream)
    }
    // The signal ends the caller's wait, but does not abort the request, because other watches of
    // this path may already rely on the server's watch. If the signal aborts before the reply, the
    // stream ends as soon as it is open.
    const opened = this.addPersistent(path, stream, stream.mode, { onSet: begin }).then(() => {
      if (signal?.aborted) stop()
      else signal?.addEventListener('abort', stop)
    })
    await unlessAborted(opened, signal, () => abortedBySignal(signal, path))
    return stream
  }

  /** Sets a persistent watch, and registers its listener when the reply arrives. */
  addPersistent(
    path: string,
    listener: WatchListener | WatchStream,
    mode: WatchMode,
    { signal, onSet }: { readonly signal?: AbortSignal | undefined; readonly onSet?: () => void },
  ): Promise<void> {
    const at = this.#chroot.absolute(path)
    // A server before ZooKeeper 3.9 keeps one mode per path, so a recursive watch must stay
    // recursive.
    const modeOnServer = this.#onServer.isRecursive(at) ? 'persistentRecursive' : mode
    const isShared = modeOnServer !== mode
    // On such a server, a stream's watch is protected: later watches share it. A callback's watch
    // is not, so a later watch replaces it, as in ZooKeeper's own clients.
    const isForStreams = isShared || listener instanceof WatchStream
    const ended = this.#expect(at, isShared)
    const requestEnded = isForStreams ? this.#onServer.request(at, modeOnServer) : null
    return this.#requests.ask(
      { kind: 'addWatch', path: at, mode: ADD_WATCH_MODES[modeOnServer] },
      {
        path,
        signal,
        read: () => {
          this.#registry.addPersistent(mode, at, listener)
          if (isForStreams) this.#onServer.set(at, modeOnServer)
          if (listener instanceof WatchStream) this.#streams.add(listener)
          onSet?.()
        },
        settled: () => {
          ended()
          requestEnded?.()
        },
      },
    )
  }

  /**
   * Records a request that will register a listener at this path. `isShared` means that it shares a
   * stream's watch instead of setting its own. Call the returned function when the request has
   * settled.
   */
  #expect(path: string, isShared: boolean): () => void {
    const ended = this.#registry.expect(path)
    if (!isShared) return ended
    const sharingEnded = this.#onServer.share(path)
    return () => {
      ended()
      sharingEnded()
    }
  }

  /** Dispatches a watch event from the server. */
  onEvent(event: WatcherEvent, zxid: number): void {
    const type = TYPES.get(event.type)
    if (type === undefined) return
    const change = Math.max(zxid, 0) as Zxid
    this.#notify(type, event.path, change, event.node)
    // A recursive watch sends no NodeChildrenChanged. Synthesize that event for the listeners that
    // share the parent's recursive watch.
    if ((type !== 'NodeCreated' && type !== 'NodeDeleted') || event.path === '/') return
    const parent = parentOf(event.path)
    if (this.#onServer.isRecursive(parent)) this.#notify('NodeChildrenChanged', parent, change)
  }

  /**
   * Calls the listeners of a change. `node` is the znode that a Tabkeeper replica may piggyback on
   * the event to save the client a read; `bring` attaches it to a copy of the event.
   */
  #notify(type: WatchEventType, path: string, zxid: Zxid, node?: BroughtNode): void {
    const event: WatchEvent = { type, path: this.#chroot.relative(path), zxid }
    const withNode = node === undefined ? event : bring({ ...event }, node)
    for (const listener of this.#registry.takeListeners(type, path)) {
      try {
        // A stream gets the piggybacked znode only for direct children of its path, because a slow
        // reader may buffer thousands of events.
        if (!(listener instanceof WatchStream)) listener(withNode)
        else listener.push(listener.path === parentOf(event.path) ? withNode : event)
      } catch (error) {
        this.#onError(error)
      }
    }
    this.#removeIfUnused(path)
  }

  /**
   * Returns the packets that restore all watches on a new connection. With `resumes`, the server
   * also replays the changes after `since`.
   */
  rewatch(since: Zxid, resumes: boolean): readonly Uint8Array[] {
    const streams = [...this.#streams].map(({ path, mode }) => [this.#chroot.absolute(path), mode] as const)
    // `shared` lists the paths whose streams have ended, but whose watch is still needed by a
    // pending request that will be resent.
    const shared = this.#onServer.reconnected(streams)
    const registered = this.#registry.paths()
    const paths = { ...registered, persistent: [...new Set([...registered.persistent, ...shared])] }
    return resumes ? resumePackets(paths, since) : rewatchPackets(paths, since)
  }

  /**
   * Pushes a notice about the connection to all streams. `lost`: it is broken. `resumed`: it is
   * back, and all missed changes were delivered. `resync`: it is back, but changes may be missing.
   */
  interrupted(type: 'lost' | 'resumed' | 'resync', lastZxid: Zxid): void {
    for (const stream of this.#streams) stream.interrupted(type, lastZxid)
  }

  /**
   * Call this when the session has ended. Ends all persistent watches except `lasting` streams.
   * Those and the one-shot watches remain, until `continueWith` carries them into the next session
   * or `endAll` ends them.
   */
  end(error: KeeperError): void {
    this.endStreams((stream) => !stream.isLasting, error)
    this.#registry.keepPersistent((listener) => listener instanceof WatchStream && listener.isLasting)
  }

  /** Ends all streams, because no further session follows. */
  endAll(error: KeeperError): void {
    this.endStreams(() => true, error)
    this.#registry.keepPersistent(() => false)
  }

  /**
   * Ends the matching streams without sending a request, because the server no longer has their
   * watches.
   */
  endStreams(isOver: (stream: WatchStream) => boolean, error: KeeperError | null): void {
    for (const stream of [...this.#streams].filter(isOver)) {
      this.#streams.delete(stream)
      stream.end(error)
    }
  }

  /** Removes the watch of a stream that its reader or its signal has ended. */
  #removeStream(stream: WatchStream): void {
    if (!this.#streams.delete(stream)) return
    const at = this.#chroot.absolute(stream.path)
    this.#registry.remove(at, 'any', stream)
    this.#removeIfUnused(at)
  }

  /**
   * Removes a stream's watch from the server once the path has no listeners left. While it has any,
   * the watch stays, because the server could only remove it together with theirs.
   */
  #removeIfUnused(path: string): void {
    if (!this.#onServer.has(path) || this.#registry.isWatched(path)) return
    this.#onServer.removed(path)
    this.#requests
      .ask({ kind: 'removeWatches', path, type: WATCHER_TYPES.any }, { path, read: () => undefined })
      // If this fails, the client ignores the events that the server still sends.
      .catch(swallow())
  }
}
