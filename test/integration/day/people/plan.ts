// Generates the actions of a day with several people. Whoever is free takes the next one, so a
// seed determines their order, but not their timing or who acts.
import { Random } from '../../../simulation/random.ts'

/** How often each action occurs in a deck. The first deck has each of them once. */
const DECK = {
  work: 32,
  reload: 4,
  nap: 2,
  sleep: 1,
  hiccup: 1,
  offline: 1,
  leave: 3,
  clear: 1,
  restart: 2,
  allLeave: 1,
}
type Kind = keyof typeof DECK
export const KINDS = Object.keys(DECK) as readonly Kind[]

export interface Action {
  readonly kind: Kind
  /** How long the work, the absence or the server's downtime lasts, in milliseconds. */
  readonly ms: number
}

/** An absence is this much longer than a time after which a session ends, in milliseconds. */
const BEYOND_MS = 2000

export function plan(seed: number, count: number, sessionTimeout: number): Action[] {
  const random = new Random(seed, 'people')
  const actions: Action[] = []
  const durationOf = (kind: Kind): number => {
    if (kind === 'sleep' || kind === 'offline') return sessionTimeout + BEYOND_MS
    if (kind === 'work' || kind === 'restart') return random.int(200, 1500)
    // After twice the timeout, the next leader may end the sessions of those who have left.
    const isLong = kind === 'allLeave' && actions.length >= KINDS.length && random.is(0.3)
    return isLong ? 2 * sessionTimeout + BEYOND_MS : random.int(500, 3000)
  }
  let cards = [...KINDS]
  while (actions.length < count) {
    if (cards.length === 0) cards = KINDS.flatMap((kind) => Array<Kind>(DECK[kind]).fill(kind))
    const kind = random.pick(cards)
    cards.splice(cards.indexOf(kind), 1)
    actions.push({ kind, ms: durationOf(kind) })
  }
  return actions
}
