// Hooks for channels, which carry messages between pages. Each page can also *share* one value on a
// channel, such as its cursor position, which the other pages see.
//
// A *source* is an external store: it runs a function while a component uses it, and that function
// publishes new state with `show`. The *scope* is the provider's React context, which leads to the
// keeper, this page's connection to the ensemble.
import { useCallback, useEffect, useMemo, useRef } from 'react'
import type { Channel, ChannelMessage, OtherPage, PostOptions } from '../index.ts'
import { asError, Source, type Standing } from '../stores/source.ts'
import { keeperOf, type Scope } from './open-keeper.ts'
import { useOwnSources, useScope, useSource } from './use-source.ts'

interface ChannelState extends Standing {
  readonly others: readonly OtherPage<unknown>[]
}

const ALONE: ChannelState = Object.freeze({ others: Object.freeze([]), isPending: true, error: null })

/**
 * Keeps a channel open for one component. Messages and shared values are queued until the keeper is
 * open.
 */
class ChannelSource extends Source<ChannelState> {
  readonly #scope: Scope
  readonly #name: string
  #channel: Channel | null = null
  /**
   * True while `error` comes from the component's last message or value, and not from the channel.
   */
  #isRefused = false
  /** Actions that wait until the channel is open. */
  #early: ((channel: Channel) => void)[] = []
  onmessage: ((event: ChannelMessage<unknown>) => void) | null = null

  constructor(scope: Scope, name: string) {
    super(ALONE)
    this.#scope = scope
    this.#name = name
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    const keeper = await keeperOf(this.#scope, signal)
    if (signal.aborted) return
    const channel = keeper.channel(this.#name)
    signal.addEventListener('abort', () => channel.close(), { once: true })
    channel.onmessage = (event) => this.onmessage?.(event)
    channel.addEventListener('change', () => this.show({ others: channel.others }))
    channel.addEventListener('state', () => {
      // A healthy channel must not clear the error of the component's last message or value.
      this.show(
        channel.error === null && this.#isRefused ? { isPending: false } : { isPending: false, error: channel.error },
      )
    })
    this.#channel = channel
    for (const act of this.#early.splice(0)) this.act(act)
  }

  /**
   * Runs an action on the channel, or queues it until the channel exists. If the action throws, the
   * error is published as the state's `error`.
   */
  act(act: (channel: Channel) => void): void {
    if (this.#channel === null) return void this.#early.push(act)
    try {
      act(this.#channel)
      this.#isRefused = false
      this.show({ error: null })
    } catch (thrown) {
      const error = asError(thrown)
      this.#isRefused = error !== this.#channel.error
      // Do not publish the same error again. That would re-render the component, which may then
      // share the same bad value again, in an endless loop.
      if (error.message !== this.state.error?.message) this.show({ error })
    }
  }
}

/** The result of {@link useChannel}. */
export interface OpenChannel<Message> extends Standing {
  /**
   * Sends a message, like `channel.postMessage`, but reports errors in `error` instead of throwing.
   * The function keeps its identity while the channel's name and the keeper stay the same.
   */
  readonly postMessage: (data: Message, options?: PostOptions) => void
}

/**
 * Keeps a channel open while the component is mounted, and calls `onMessage` with each message from
 * another page or from another component of this page. While `name` is null, no channel is open.
 */
export function useChannel<Message = unknown>(
  name: string | null,
  onMessage?: (message: ChannelMessage<Message>) => void,
): OpenChannel<Message> {
  const scope = useScope()
  const sources = useOwnSources()
  const key = name === null ? null : JSON.stringify(['channel', scope.key, name])
  const { isPending, error } = useSource(sources, key, () => new ChannelSource(scope, name ?? ''), ALONE, scope)
  const latest = useRef(onMessage)
  useEffect(() => {
    latest.current = onMessage
  })
  // Layout effects and children's effects run before the source exists, so their messages wait
  // here.
  const early = useMemo(() => ({ key, posts: [] as ((channel: Channel) => void)[] | null }), [key])
  useEffect(() => {
    const source = key === null ? undefined : (sources.find(key) as ChannelSource | undefined)
    if (source === undefined) return
    source.onmessage = (event) => latest.current?.(event as ChannelMessage<Message>)
    for (const post of early.posts ?? []) source.act(post)
    early.posts = null
  }, [sources, key, early])
  const postMessage = useCallback(
    (data: Message, options?: PostOptions): void => {
      if (key === null) return
      const post = (channel: Channel): void => channel.postMessage(data, options)
      if (early.posts !== null) early.posts.push(post)
      else (sources.find(key) as ChannelSource | undefined)?.act(post)
    },
    [sources, key, early],
  )
  return { postMessage, isPending, error }
}

/** The result of {@link useOthers}. */
export interface Others<Shared> extends Standing {
  /** The other pages that have the channel open, each with the value that it shares. */
  readonly others: readonly OtherPage<Shared | undefined>[]
}

/**
 * Presence: keeps a channel open while the component is mounted, and returns the other pages that
 * have it open. `value` is what they see of this page; omit it to share nothing. While `name` is
 * null, no channel is open.
 */
export function useOthers<Shared = unknown>(name: string | null, value?: Shared): Others<Shared> {
  const scope = useScope()
  const sources = useOwnSources()
  const key = name === null ? null : JSON.stringify(['others', scope.key, name])
  const state = useSource(sources, key, () => new ChannelSource(scope, name ?? ''), ALONE, scope)
  // A component that shares nothing must not clear the value that another component of this page
  // shares.
  const hasShared = useRef(false)
  useEffect(() => {
    if (key === null || (value === undefined && !hasShared.current)) return
    hasShared.current = true
    ;(sources.find(key) as ChannelSource | undefined)?.act((channel) => channel.share(value))
  }, [sources, key, value])
  return state as Others<Shared>
}
