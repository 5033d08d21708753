// What has happened on a day with several people: the pages' entries and the disturbances. All
// browsers run on one machine, so their times can be compared.
import type { Answer, Entry } from '../page.ts'
import type { Place } from './board.ts'

export interface Disturbance {
  /** `leave` includes a reload. With `leaveLast`, nobody stays who could end the session. */
  readonly kind: 'sleep' | 'offline' | 'leave' | 'leaveLast' | 'restart'
  /** Null for a restart of the signaling server. */
  readonly person: string | null
  /** True if the group loses its leader or the signaling server. */
  readonly stopsGroup: boolean
  /** The people whose pages receive the writes through this person's, even indirectly. */
  readonly relaysTo: readonly string[]
  /** The disturbance has taken effect between `from` and `inEffect`. */
  readonly from: number
  inEffect: number
  /** Infinity while it lasts. */
  to: number
}

export type Call = Entry & Answer

/** A hold or a term that has ended. */
export interface Hold {
  readonly page: string
  readonly name: string
  readonly from: number
  readonly to: number
}

/** The `error` of a call that has no answer. */
export const NO_ANSWER = 'no answer'

/** A page's name begins with its person's. */
export const personOf = (page: string): string => page.slice(0, page.indexOf('-'))

/** Returns the people whose pages follow this person's page, even indirectly. */
export function followersOf(person: string, places: ReadonlyMap<string, Place>): string[] {
  const found = new Set([person])
  for (const above of found)
    for (const [name, { parent }] of places) if (parent === places.get(above)?.replica) found.add(name)
  return [...found].slice(1)
}

/** True for an increment that was made at `since` or later, and has succeeded. */
export const isWriteSince = (entry: Entry, since: number): boolean =>
  entry.kind === 'answer' && entry.name === 'count' && entry.error === undefined && entry.since >= since

export class History {
  /** In the order of their times. */
  readonly entries: readonly Entry[]
  readonly disturbances: readonly Disturbance[]
  /** A call without an answer lasts until its page ends, and until Infinity before that. */
  readonly calls: readonly Call[]
  readonly holds: readonly Hold[]
  readonly #byPage: ReadonlyMap<string, readonly Entry[]>

  constructor(entries: readonly Entry[], disturbances: readonly Disturbance[]) {
    this.entries = entries.toSorted((a, b) => a.at - b.at)
    this.disturbances = disturbances
    this.#byPage = Map.groupBy(this.entries, ({ page }) => page)
    this.calls = [...this.#byPage.values()].flatMap(callsOfPage)
    this.holds = [...this.#byPage.values()].flatMap(holdsOfPage)
  }

  of(page: string): readonly Entry[] {
    return this.#byPage.get(page) ?? []
  }

  openedAt(page: string): number {
    return this.of(page)[0]?.at ?? Number.POSITIVE_INFINITY
  }

  /** Returns the sleeps and the times offline of this page's person, since the page has opened. */
  absencesOf(page: string): Disturbance[] {
    return this.disturbances.filter(
      ({ kind, person, from }) =>
        (kind === 'sleep' || kind === 'offline') && person === personOf(page) && from >= this.openedAt(page),
    )
  }

  /**
   * Returns the notes with which a page of the ordinary day would have recorded these absences as
   * stops.
   */
  stops(kind: 'sleep' | 'offline'): Entry[] {
    return [...this.#byPage].flatMap(([page, entries]) => {
      const end = endOf(entries)
      const notes = this.absencesOf(page)
        .filter((absence) => absence.kind === kind)
        .flatMap(({ from, to }): Entry[] => [
          { page, at: from, kind: 'note', text: 'stopped' },
          { page, at: to, kind: 'note', text: 'continued' },
        ])
      return notes.filter(({ at }) => at < end)
    })
  }

  /** Returns when the page's first write after this time has succeeded, or Infinity. */
  recoveredAt(page: string, since: number): number {
    return this.of(page).find((entry) => isWriteSince(entry, since))?.at ?? Number.POSITIVE_INFINITY
  }
}

const endOf = (entries: readonly Entry[]): number =>
  entries.find((entry) => entry.kind === 'note' && entry.text === 'left')?.at ?? Number.POSITIVE_INFINITY

function holdsOfPage(entries: readonly Entry[]): Hold[] {
  const grantedAt = new Map<string, number>()
  return entries.flatMap((entry) => {
    if (entry.kind === 'granted') grantedAt.set(entry.name, entry.at)
    if (entry.kind !== 'ended') return []
    const { page, name, at } = entry
    return [{ page, name, from: grantedAt.get(name) ?? at, to: at }]
  })
}

function callsOfPage(entries: readonly Entry[]): Call[] {
  const answers: Call[] = []
  const open: (Entry & { readonly kind: 'call' })[] = []
  for (const entry of entries) {
    if (entry.kind === 'call') open.push(entry)
    if (entry.kind !== 'answer') continue
    answers.push(entry)
    const { name, input, since } = entry
    const index = open.findIndex((call) => call.name === name && call.input === input && call.at >= since)
    if (index >= 0) open.splice(index, 1)
  }
  const at = endOf(entries)
  const unanswered = open.map(
    (call): Call => ({ ...call, kind: 'answer', since: call.at, at, error: NO_ANSWER, isTimed: false, watched: 0 }),
  )
  return [...answers, ...unanswered]
}
