// Stores where a task's result should go, and whether calls wait for its second copy. Both are in
// fields that releases 0.4 and 0.5 preserve when they rewrite a record or split a batch.

import { fnv1a } from '../../recipes/hash.ts'
import type { TaskRecord } from './task-record.ts'

const tagOf = (browser: string): string => (fnv1a(browser) >>> 8).toString(16).padStart(6, '0')

/**
 * Starts a nonce with a hash of the adding browser, by which that browser recognizes its own tasks.
 * Unlike `near`, this adds no bytes to tasks that may never have a file.
 */
export const withOrigin = (nonce: string, browser: string | undefined): string =>
  browser === undefined ? nonce : tagOf(browser) + nonce.slice(6)

/**
 * Returns the browser that has added the task, if the record names it or it is the browser `here`.
 */
export const originOf = ({ near, nonce }: TaskRecord, here?: string): string | undefined =>
  near?.at(-1) ?? (here !== undefined && nonce.startsWith(tagOf(here)) ? here : undefined)

/** Appends `!` to the random part of a nonce if the task has the option `waitForCopy: false`. */
export const withCopyWait = (nonce: string, waits: boolean): string => (waits ? nonce : nonce.replace(/-|$/, '!$&'))

export const waitsForCopy = ({ nonce }: TaskRecord): boolean => !nonce.includes('!')
