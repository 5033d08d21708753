import { toHex } from '../../base/bytes.ts'
import type { ZnodeClient } from '../api.ts'
import type { Clock } from '../clock.ts'

/** Fills the array with random bytes, as `crypto.getRandomValues` does. */
export type Random = (into: Uint8Array<ArrayBuffer>) => unknown

/** What every recipe needs: a session, a clock and random numbers. */
export interface RecipeContext {
  /**
   * The client of the current session. It is replaced with each new session, so a recipe reads it
   * once for all steps that must share a session.
   */
  readonly client: ZnodeClient
  /**
   * Resolves when there is a live session, which is the next one if that of `client` has expired.
   * Rejects with the reason if none follows, or with Aborted. If this is undefined, the context is
   * pinned to one session (see `pinSession`).
   */
  readonly renewed?: ((signal?: AbortSignal) => Promise<void>) | undefined
  /** True if the keeper has the option `offline`, so that reads need no session. */
  readonly readsOffline?: boolean
  readonly clock: Clock
  readonly random: Random
}

/**
 * Returns 96 random bits in hexadecimal. Recipes put them into a node's name, to find the node
 * again after a lost reply.
 */
export function nonce(random: Random): string {
  const bytes = new Uint8Array(12)
  random(bytes)
  return toHex(bytes)
}

/** Returns a random number, 0 ≤ x < 1. */
export function randomFraction(random: Random): number {
  const bytes = new Uint8Array(4)
  random(bytes)
  return new DataView(bytes.buffer).getUint32(0) / 2 ** 32
}
