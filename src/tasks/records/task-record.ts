/*
 * What is stored in the znodes of a queue.
 *
 * Begin here: a task has one TaskRecord for its whole life. The other files have the records of
 * workers, of schedules and of the queue's configuration, and parts of a task's record. Pages of
 * several builds share a queue; capabilities.ts says what records need for that.
 */
import { concat, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { Labels } from '../names.ts'
import { isBeyondJson, storedText, type Value } from '../values/value.ts'
import { requireValuesLabel } from './capabilities.ts'
import { readFailure } from './failure.ts'
import { Fields, malformed } from './fields.ts'
import type { RetryPolicy } from './retry-policy.ts'
import type { UnfitWorker } from './unfit.ts'

/**
 * `wait`: the task has not ended. Whether it runs, is delayed or waits for a worker follows from
 * the leases and the clock, and costs no write.
 */
export type RecordState = 'wait' | 'done' | 'failed' | 'cancelled'

/**
 * What a task does when one that it waits for fails or is cancelled: it fails too, or runs all the
 * same.
 */
export type OnDepFail = 'fail' | 'run'

/**
 * What a failed attempt has thrown, why a task has ended without a result, or what is missing while
 * it waits because of its files. Long texts are cut. Of many inner errors, or deep ones, some are
 * left out.
 */
export interface TaskFailure {
  readonly name: string
  readonly message: string
  /** The error's own `code`, where that is a text or a number. */
  readonly code?: string | number
  /** The error's `cause`. */
  readonly cause?: TaskFailure
  /** The errors in an AggregateError. */
  readonly errors?: readonly TaskFailure[]
}

/** All that is stored of a task, in one znode for its whole life. */
export interface TaskRecord {
  readonly state: RecordState
  readonly name: string
  /**
   * Drawn by the page that adds the task. By this it recognizes its own record after a lost reply.
   * The end says which values the page can read: see capabilities.ts.
   */
  readonly nonce: string
  /** Tasks with lower numbers run first. */
  readonly priority: number
  /**
   * Milliseconds until the next attempt: after the node's ctime for the first one, after its mtime
   * for later ones.
   */
  readonly delay: number
  /**
   * The number of the lease that exists or comes next, from 0. It is part of the lease's name: see
   * ../transitions.ts. Applications see `attemptOf`.
   */
  readonly attempt: number
  /**
   * How many of its leases have ended before their handler started. Left out: 0. The previous
   * release drops this field when it writes the record.
   */
  readonly unstarted?: number | undefined
  /**
   * The attempt that waits for the tasks of `after`: the first one (0, if left out), or the first
   * one after a retry by hand.
   */
  readonly waitsAt?: number | undefined
  readonly fails: number
  readonly crashes: number
  readonly retry: RetryPolicy
  readonly maxCrashes: number
  /** Milliseconds that an attempt may take; 0: no limit. */
  readonly timeout: number
  readonly requires: Labels
  /** Turns, limits and rates are counted by group. '' is a group, too. */
  readonly group: string
  /** When the first attempt may start, in milliseconds since 1970; 0: `delay` says when. */
  readonly runAt: number
  /** Milliseconds after the node's ctime within which the task must end; 0: no limit. */
  readonly expires: number
  /** Ids of tasks that must have ended first. */
  readonly after: readonly string[]
  /** Those of `after` that it waits for after a retry by hand. Left out: all. */
  readonly waitsFor?: readonly string[] | undefined
  readonly onDepFail: OnDepFail
  /** Tasks of one affinity go to the same worker while that has a free slot; '': none. */
  readonly affinity: string
  /** The deduplication key, or ''. */
  readonly dedup: string
  /**
   * Milliseconds after the node's ctime for which the node is kept, so that other tasks of its key
   * find it, or a page that writes the task again after a lost reply.
   */
  readonly throttle: number
  /**
   * What the attempts have reported so far, as `toJsonPart` writes it. The next attempt gets
   * `checkpoint`.
   */
  readonly progress: unknown
  readonly checkpoint: unknown
  readonly log: readonly string[]
  readonly failure: TaskFailure | null
  /**
   * Workers that have given the task back because they cannot do it, the latest last. No dispatcher
   * gives it to them again: see unfit.ts. Left out: none.
   */
  readonly unfit?: readonly UnfitWorker[] | undefined
  /** The run that has written this state, as `<worker's id>/<lease's name>`, or null. */
  readonly by: string | null
  /** The task was cancelled by hand, and still has its input. Earlier builds do not keep that. */
  readonly hasInput?: boolean | undefined
  /**
   * The browsers that had the files of its input when it was added; the last one has added it. The
   * dispatcher prefers their workers in this order.
   */
  readonly near?: readonly string[] | undefined
  /** The milliseconds that the second copy of its files has taken, or its share of these. */
  readonly copyTime?: number | undefined
  /**
   * The input of a task that is done, kept because the files of its result may become unreachable.
   */
  readonly input?: Value | undefined
  /** The input; once the task is done, the output; nothing if it was cancelled. */
  readonly value: Value
}

export const isTerminal = (record: { readonly state: RecordState }): boolean => record.state !== 'wait'

/** The number of the attempt that runs or comes next. Leases that never started do not count. */
export const attemptOf = ({ attempt, unstarted = 0 }: TaskRecord): number => attempt - unstarted

/** Text stays text, because a file is kept for as long as the record contains its id. */
const inputAsJson = ({ kind, bytes }: Value): object => ({
  kind,
  text: kind === 'bytes' ? btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')) : fromUtf8(bytes),
})

function readInput(fields: Fields): Value {
  const [kind, text] = [fields.oneOf('kind', ['none', 'json', 'bytes']), fields.text('text')]
  return { kind, bytes: kind === 'bytes' ? Uint8Array.from(atob(text), (char) => char.charCodeAt(0)) : utf8(text) }
}

/** Four bytes with the length of the header, the header in JSON, and the bytes of the value. */
export function encodeRecord(record: TaskRecord): Uint8Array<ArrayBuffer> {
  const { value, after, log } = record
  const isInputBeyond = record.state !== 'done' && isBeyondJson(value)
  const requires = requireValuesLabel(record.requires, isInputBeyond || storedText(record.checkpoint) !== null)
  // Each field is named, because to spread objects takes much longer. Fields that every build reads
  // as their default are left out.
  const header = {
    v: 1,
    state: record.state,
    name: record.name,
    nonce: record.nonce,
    priority: record.priority,
    delay: record.delay,
    attempt: record.attempt,
    unstarted: record.unstarted,
    waitsAt: record.waitsAt,
    fails: record.fails,
    crashes: record.crashes,
    retry: record.retry,
    maxCrashes: record.maxCrashes,
    timeout: record.timeout,
    requires,
    group: record.group || undefined,
    runAt: record.runAt || undefined,
    expires: record.expires || undefined,
    after: after.length > 0 ? after : undefined,
    waitsFor: record.waitsFor,
    onDepFail: record.onDepFail === 'fail' ? undefined : record.onDepFail,
    affinity: record.affinity || undefined,
    dedup: record.dedup || undefined,
    throttle: record.throttle || undefined,
    progress: record.progress,
    checkpoint: record.checkpoint,
    log: log.length > 0 ? log : undefined,
    failure: record.failure,
    unfit: record.unfit,
    by: record.by,
    hasInput: record.hasInput,
    near: record.near,
    copyTime: record.copyTime,
    input: record.input && inputAsJson(record.input),
    value: value.kind,
  }
  const headerBytes = utf8(JSON.stringify(header))
  const length = new Uint8Array(4)
  new DataView(length.buffer).setUint32(0, headerBytes.length)
  return concat([length, headerBytes, value.bytes])
}

/**
 * Checks the record, because another page has written it. Throws MarshallingError, which names what
 * is wrong. Input, output, progress and checkpoint are checked only when they are used.
 */
export function decodeRecord(bytes: Uint8Array | null): TaskRecord {
  if (bytes === null || bytes.length < 4) throw malformed('too short')
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)
  if (length > bytes.length - 4) throw malformed('header too long')
  let header: unknown
  try {
    header = JSON.parse(fromUtf8(bytes.subarray(4, 4 + length)))
  } catch (cause) {
    throw malformed('header', cause)
  }
  if (typeof header !== 'object' || header === null) throw malformed('header')
  const fields = new Fields(header as Readonly<Record<string, unknown>>)
  if (fields.count('v') !== 1) throw malformed('format')
  const retry = fields.fields('retry')
  // Each field is named here, too. V8 keeps an object slowly that is made of several spread ones,
  // and all copies of it.
  return {
    state: fields.oneOf('state', ['wait', 'done', 'failed', 'cancelled']),
    name: fields.text('name'),
    nonce: fields.text('nonce'),
    priority: fields.integer('priority'),
    delay: fields.amount('delay'),
    attempt: fields.count('attempt'),
    unstarted: fields.has('unstarted') ? fields.count('unstarted') : undefined,
    waitsAt: fields.has('waitsAt') ? fields.count('waitsAt') : undefined,
    fails: fields.count('fails'),
    crashes: fields.count('crashes'),
    retry: {
      max: retry.count('max'),
      growth: retry.count('growth') === 1 ? 1 : 2,
      delay: retry.amount('delay'),
      delayMax: retry.amount('delayMax'),
      jitter: retry.amount('jitter'),
    },
    maxCrashes: fields.count('maxCrashes'),
    timeout: fields.amount('timeout'),
    requires: fields.labels('requires'),
    group: fields.has('group') ? fields.text('group') : '',
    runAt: fields.has('runAt') ? fields.amount('runAt') : 0,
    expires: fields.has('expires') ? fields.amount('expires') : 0,
    after: fields.has('after') ? fields.texts('after') : [],
    waitsFor: fields.has('waitsFor') ? fields.texts('waitsFor') : undefined,
    onDepFail: fields.has('onDepFail') ? fields.oneOf('onDepFail', ['fail', 'run']) : 'fail',
    affinity: fields.has('affinity') ? fields.text('affinity') : '',
    dedup: fields.has('dedup') ? fields.text('dedup') : '',
    throttle: fields.has('throttle') ? fields.amount('throttle') : 0,
    progress: fields.any('progress'),
    checkpoint: fields.any('checkpoint'),
    log: fields.has('log') ? fields.texts('log') : [],
    failure: fields.isNull('failure') ? null : readFailure(fields.fields('failure')),
    unfit: fields.has('unfit')
      ? fields.list('unfit').map((one) => ({ worker: one.text('worker'), why: one.text('why') }))
      : undefined,
    by: fields.isNull('by') ? null : fields.text('by'),
    hasInput: fields.any('hasInput') === true || undefined,
    near: fields.has('near') ? fields.texts('near') : undefined,
    copyTime: fields.has('copyTime') ? fields.amount('copyTime') : undefined,
    input: fields.has('input') ? readInput(fields.fields('input')) : undefined,
    value: { kind: fields.oneOf('value', ['none', 'json', 'bytes']), bytes: bytes.subarray(4 + length) },
  }
}

/** As `decodeRecord`, but null for null, and for what is no record: such a node is ignored. */
export function readRecord(bytes: Uint8Array | null): TaskRecord | null {
  try {
    return decodeRecord(bytes)
  } catch {
    return null
  }
}
