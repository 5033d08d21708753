import { toHex } from '../base/bytes.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'

/** Fills the array with random bytes, as `crypto.getRandomValues` does. */
export type Random = (into: Uint8Array<ArrayBuffer>) => unknown

/** What every recipe needs: a session, a clock and random numbers. */
export interface RecipeContext {
  /**
   * The client of the present session. Another one takes its place when another session follows, so
   * a recipe reads this once for all steps that belong to one session.
   */
  readonly client: ZnodeClient
  /**
   * Resolves when there is a session, also after the one of `client` has expired. Rejects with the
   * reason if there will be none, or with Aborted. Without this function no other session follows.
   * See `across-sessions.ts`.
   */
  readonly renewed?: ((signal?: AbortSignal) => Promise<void>) | undefined
  readonly clock: Clock
  readonly random: Random
}

/**
 * 96 random bits in hexadecimal. They are part of a node's name, so that the node is found again
 * after a lost reply.
 */
export function nonce(random: Random): string {
  const bytes = new Uint8Array(12)
  random(bytes)
  return toHex(bytes)
}

/** A random number: 0 ≤ x < 1. */
export function randomFraction(random: Random): number {
  const bytes = new Uint8Array(4)
  random(bytes)
  return new DataView(bytes.buffer).getUint32(0) / 2 ** 32
}
