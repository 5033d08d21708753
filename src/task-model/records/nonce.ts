/*
 * The codec of the stored field `nonce`: `<series>[~][!][-<inputDigest>][-<call>]`. Add nothing to
 * it: a new fact gets a field of its own.
 */
import { fnv1a } from '../../recipes/hash.ts'

/** What a record stores about the call that has added its task. */
export interface CallFields {
  /**
   * A random string of the queue object or job that has added the task. With `call`, it lets a page
   * recognize its own record after a lost reply.
   */
  readonly series: string
  /**
   * Orders the tasks of one transaction, which share a czxid: the sequence number of the `add`
   * call, or the index of a job's first item. Omitted in a job's head.
   *
   * STORED(0.2): Its tasks may lack it too.
   */
  readonly call?: number | undefined
  /** True if the task's delay is a debounce. */
  readonly isDebounced: boolean
  /** False if the task has the option `waitForCopy: false`. */
  readonly waitsForCopy: boolean
  /**
   * The digest of the task's input, or of a job's inputs in this task. Omitted if a split has added
   * it, or `add` without an id.
   *
   * STORED(0.4): Its tasks have none. STORED(0.9): Only the tasks of its jobs have one.
   */
  readonly inputDigest?: string | undefined
}

export function encodeNonce({ series, isDebounced, waitsForCopy, inputDigest, call }: CallFields): string {
  let nonce = series
  if (isDebounced) nonce += '~'
  if (!waitsForCopy) nonce += '!'
  if (inputDigest !== undefined) nonce += `-${inputDigest}`
  if (call !== undefined) nonce += `-${call.toString(36)}`
  return nonce
}

/** STORED(0.9): A nonce may end with `+`, which has no meaning any more. */
const NONCE = /^([^-~!+]*)(~)?(!)?(?:(?:-(\w+))?-(0|[1-9a-z][0-9a-z]{0,9}))?\+?$/

/** A string of another format becomes the series, so that it is written back unchanged. */
export function decodeNonce(nonce: string): CallFields {
  const [, series = nonce, debounced, noCopy, inputDigest, call] = NONCE.exec(nonce) ?? []
  return {
    series,
    call: call === undefined ? undefined : Number.parseInt(call, 36),
    isDebounced: debounced !== undefined,
    waitsForCopy: noCopy === undefined,
    inputDigest,
  }
}

/** True if the same call has added both records. */
export const isSameCall = (found: CallFields | null, own: CallFields): boolean =>
  found?.series === own.series && found.call === own.call

const tagOf = (browser: string): string => (fnv1a(browser) >>> 8).toString(16).padStart(6, '0')

/**
 * Starts a series with a hash of the adding browser, by which that browser recognizes its own
 * tasks. Unlike `near`, this adds no bytes to tasks that may never have a file.
 */
export const withOrigin = (series: string, browser: string | undefined): string =>
  browser === undefined ? series : tagOf(browser) + series.slice(6)

/**
 * Returns the browser that has added the task, if the record names it or it is the browser `here`.
 */
export const originOf = (
  { near, series }: CallFields & { readonly near?: readonly string[] | undefined },
  here?: string,
): string | undefined => near?.at(-1) ?? (here !== undefined && series.startsWith(tagOf(here)) ? here : undefined)
