/*
 * Keeps tasks in the order of their `add` calls. The dispatcher orders tasks by czxid, but tasks
 * that one transaction creates share a czxid. The sequence number of the call breaks the tie. It is
 * stored in the task's nonce (a random string in its record), because older versions preserve that
 * field when they rewrite a record.
 */

/**
 * Appends to the nonce the sequence number of the call that adds the task, counted from 0 for each
 * queue of a keeper.
 */
export const nonceOfCall = (nonce: string, call: number): string => `${nonce}-${call.toString(36)}`

/**
 * Returns the call's sequence number, or 0 if an older version added the task. Such tasks are
 * ordered by id.
 */
export function callOf(nonce: string): number {
  const cut = nonce.lastIndexOf('-')
  // `parseInt` stops at the trailing `+` that `markNonce` (capabilities.ts) appends.
  return cut < 0 ? 0 : Number.parseInt(nonce.slice(cut + 1), 36) || 0
}

/** Appends `~` to the random part of the nonce of a task whose delay is a debounce. */
export const withDebounce = (nonce: string, isDebounced: boolean): string =>
  isDebounced ? nonce.replace(/-|$/, '~$&') : nonce

export const hasDebounce = (nonce: string): boolean => nonce.includes('~')
