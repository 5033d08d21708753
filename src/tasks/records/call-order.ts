/*
 * Tasks of one transaction have the same czxid. Of those, the one that was added first runs first.
 * The number of its call is in the nonce, because earlier builds keep that.
 */

/** `call`: the number of the call of this queue object that adds the task, from 0. */
export const nonceOfCall = (nonce: string, call: number): string => `${nonce}-${call.toString(36)}`

/** The number of the call. 0: an earlier build has added the task; then the ids say the order. */
export function callOf(nonce: string): number {
  const cut = nonce.lastIndexOf('-')
  // `parseInt` ends at the mark that follows: see capabilities.ts.
  return cut < 0 ? 0 : Number.parseInt(nonce.slice(cut + 1), 36) || 0
}
