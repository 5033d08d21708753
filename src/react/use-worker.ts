// The hooks that make a page work: as a task worker, as a server for guests, or as a guest.

import { useEffect, useRef } from 'react'
import { wait } from '../base/wait.ts'
import {
  type AnyTasks,
  type GuestInfo,
  type GuestLinkInfo,
  type GuestResultOf,
  type HandlerModule,
  type Handlers,
  type ServeGuestsOptions,
  type TaskMap,
  type TaskQueue,
  type TaskWorker,
  type WorkerOptions,
  type WorkForOptions,
  workFor,
} from '../index.ts'
import { badArgument } from '../stores/arguments.ts'
import { keepEqual } from '../stores/keep-equal.ts'
import { nameOf, queueOf } from '../stores/queue.ts'
import { acrossSessions } from '../stores/reading.ts'
import { type Standing, sourceOf } from '../stores/source.ts'
import { optionKey } from './option-key.ts'
import { useFollowed, useOwnSources, useSource } from './use-source.ts'

/** Returns a ref to the value of the last committed render. */
function useLatest<T>(value: T): { readonly current: T } {
  const latest = useRef(value)
  useEffect(() => {
    latest.current = value
  })
  return latest
}

/** Returns the names of an instance's methods, without those that it inherits from the platform. */
function methodsOf(of: object | null): string[] {
  if (of === null || (Object.hasOwn(of, 'constructor') && /\[native code\]\s*\}\s*$/.test(String(of.constructor))))
    return []
  const own = Object.entries(Object.getOwnPropertyDescriptors(of)).filter(
    ([name, { value }]) => name !== 'constructor' && typeof value === 'function',
  )
  return [...own.map(([name]) => name), ...methodsOf(Object.getPrototypeOf(of))]
}

/** Returns the names of the handlers. A module for Web Workers, or an invalid value, has none. */
function namesOf(handlers: unknown): string[] {
  if (handlers instanceof Map) return [...handlers.keys()]
  if (typeof handlers !== 'object' || handlers === null || handlers instanceof URL || Array.isArray(handlers)) return []
  const isPlain = [null, Object.prototype].includes(Object.getPrototypeOf(handlers))
  return isPlain ? Object.keys(handlers) : methodsOf(handlers)
}

const handlerIn = (handlers: object, name: string) =>
  handlers instanceof Map ? handlers.get(name) : Reflect.get(handlers, name)

/**
 * Returns handlers that call the latest ones, because components create new functions and instances
 * as they render. `key` changes only with the names of the handlers, or with the module's URL.
 */
function useHandlers<H extends object>(given: H): { readonly key: string; readonly handlers: H } {
  const latest = useLatest(given)
  const names = namesOf(given).sort()
  if (names.length === 0) return { key: given instanceof URL ? given.href : '', handlers: given }
  const entries = names.map((name) => {
    const first = handlerIn(given, name)
    const call = (...args: unknown[]): unknown =>
      Reflect.apply(handlerIn(latest.current, name) ?? first, latest.current, args)
    return [name, typeof first === 'function' ? call : first]
  })
  return { key: JSON.stringify(names), handlers: Object.fromEntries(entries) }
}

/** The result of {@link useWorker}. */
export interface WorkerStatus extends Standing {
  /** The task worker, or null while it is not running. */
  readonly worker: TaskWorker | null
}

const NO_WORKER: WorkerStatus = Object.freeze({ worker: null, isPending: true, error: null })

/**
 * Runs tasks of the queue while the component is mounted, as `queue.worker` does. On unmount,
 * running tasks return to the queue. New handler functions, a new instance of a class, or a new
 * `onError` take effect without a restart; other names or options restart the worker. Pass a queue
 * instead of its name to apply its types and schemas. While `queue` is null, the hook runs nothing.
 */
export function useWorker<M extends TaskMap<M> = AnyTasks>(
  queue: string | TaskQueue<M> | null,
  handlers: Handlers<NoInfer<M>> | HandlerModule,
  options: Omit<WorkerOptions, 'signal'> = {},
): WorkerStatus {
  refuseSignal(options)
  const stable = useHandlers(handlers)
  const latest = useLatest(options)
  return useFollowed(
    useOwnSources(),
    [stable.key, optionKey(options), typeof queue],
    nameOf(queue),
    NO_WORKER,
    async (keeper, _, show, signal) => {
      const callLatest: WorkerOptions['onError'] = (error, attempt) => latest.current.onError?.(error, attempt)
      // The queue refuses a value that is not a function.
      const onError =
        options.onError === undefined || typeof options.onError === 'function' ? callLatest : options.onError
      const worker = await acrossSessions(keeper, signal, () =>
        queueOf(keeper, queue).worker(stable.handlers, { ...options, onError, signal }),
      )
      show({ worker, isPending: false })
      await worker.ended.finally(() => show({ worker: null }))
    },
  )
}

/** The result of {@link useServeGuests}. */
export interface ServedGuests extends Standing {
  /** The guests of the queue, whichever page serves them. */
  readonly guests: readonly GuestInfo[]
  /** The valid links of the queue. `keeper.revoke` takes their `id`. */
  readonly links: readonly GuestLinkInfo[]
}

/** How often the hooks for guests read their numbers, in milliseconds. */
const READ_EVERY = 1000

const NO_GUESTS: ServedGuests = Object.freeze({ guests: [], links: [], isPending: true, error: null })

/**
 * Serves the guests of the queue while the component is mounted, as `queue.serveGuests` does, and
 * lists them. It calls the latest `check`. Pass a queue instead of its name to validate the guests'
 * results with its schemas. While `queue` is null, the hook serves no guest.
 */
export function useServeGuests<M extends TaskMap<M> = AnyTasks>(
  queue: string | TaskQueue<M> | null,
  options: Omit<ServeGuestsOptions<GuestResultOf<NoInfer<M>>>, 'signal'> = {},
): ServedGuests {
  refuseSignal(options)
  const latest = useLatest(options)
  const kind = [optionKey(options), typeof queue, typeof options.check]
  return useFollowed(useOwnSources(), kind, nameOf(queue), NO_GUESTS, async (keeper, name, show, signal) => {
    const tasks = queueOf(keeper, queue)
    const check: typeof options.check = (result) => latest.current.check?.(result) ?? false
    const checked = options.check === undefined ? options : { ...options, check }
    const { ended } = await acrossSessions(keeper, signal, () => tasks.serveGuests({ ...checked, signal }))
    const list = async (): Promise<void> => {
      for (let shown = {}; !signal.aborted;) {
        const [guests, links] = await acrossSessions(keeper, signal, () =>
          Promise.all([tasks.guests(), keeper.guestLinks()]),
        )
        shown = keepEqual(shown, { guests, links: links.filter((link) => link.queue === name), isPending: false })
        show(shown)
        await wait(READ_EVERY)
      }
    }
    await Promise.race([ended, list()])
  })
}

/** The result of {@link useWorkFor}. `isPending` is true until a member first serves this page. */
export interface GuestStatus extends Standing {
  /** True while a member serves this page. */
  readonly connected: boolean
  /** The number of results that this page has sent. */
  readonly done: number
  /** Why the guest has stopped permanently, or null. */
  readonly ended: 'closed' | 'revoked' | 'expired' | null
  /** The latest notice, such as why the guest waits. Null once a member serves it again. */
  readonly notice: Parameters<NonNullable<WorkForOptions['onNotice']>>[0] | null
}

const NO_GUEST: GuestStatus = Object.freeze({
  connected: false,
  done: 0,
  ended: null,
  notice: null,
  isPending: true,
  error: null,
})

/**
 * Works as a guest while the component is mounted, as `workFor` does. It needs no provider, and
 * never throws its error. While `link` is null, the hook does nothing.
 */
export function useWorkFor<M extends TaskMap<M> = AnyTasks>(
  link: string | null,
  handlers: Handlers<NoInfer<M>> | HandlerModule,
  options: Omit<WorkForOptions, 'signal'> = {},
): GuestStatus {
  refuseSignal(options)
  const stable = useHandlers(handlers)
  const latest = useLatest(options)
  const make = () =>
    sourceOf(NO_GUEST, async (show, signal) => {
      const onNotice: WorkForOptions['onNotice'] = (notice) => {
        show({ notice: notice.code === 'Over' ? null : notice })
        latest.current.onNotice?.(notice)
      }
      const guest = await workFor<M>(link ?? '', stable.handlers, { ...options, onNotice, signal })
      const read = (): void => show({ connected: guest.connected, done: guest.done, isPending: false })
      const timer = setInterval(read, READ_EVERY)
      read()
      const ended = await guest.ended.finally(() => clearInterval(timer))
      show({ ended, connected: false, done: guest.done })
    })
  const key = link === null ? null : JSON.stringify([link, stable.key, optionKey(options)])
  return useSource(useOwnSources(), key, make, NO_GUEST, { throwOnError: false })
}

/** A hook passes a signal of its own, which would silently replace the application's. */
function refuseSignal(options: object): void {
  if (!('signal' in options) || options.signal === undefined) return
  throw badArgument(
    'signal',
    'signal is not an option of a hook: unmount the component, or pass null as the first argument',
  )
}
