// Stores where a task's result should go, and whether calls wait for its second copy. Both are in
// fields that releases 0.4 and 0.5 preserve when they rewrite a record or split a batch.
import type { TaskRecord } from './task-record.ts'

/** Returns the browser that has added the task, if that is known. */
export const originOf = ({ near }: TaskRecord): string | undefined => near?.at(-1)

/** Appends `!` to the random part of a nonce if the task has the option `waitForCopy: false`. */
export const withCopyWait = (nonce: string, waits: boolean): string => (waits ? nonce : nonce.replace(/-|$/, '!$&'))

export const waitsForCopy = ({ nonce }: TaskRecord): boolean => !nonce.includes('!')
