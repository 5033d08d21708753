// Reads the entries of one page: when it did not run, what it held, and what that excuses.
import type { Answer, Entry } from './page.ts'

type Call = Entry & Answer
type Note = Entry & { readonly text: string }

/** A call that has rejected, or a hold or a session that was lost. */
export type Loss = Call | (Note & { readonly kind: 'aborted' })

/** The only reasons for which a call may reject, or a hold or a session may be lost. */
export type Exemption =
  | 'calls in flight at a stop, outcome unknown'
  | 'calls in flight at a stop, not applied'
  | 'calls in flight when a page froze, was left or was blocked'
  | 'refused writes of a woken holder'
  | 'holds and sessions lost by an absence'
  | 'holds lost in a wait for a stopped tab'
  | 'losses beside a blocked voter'

/** The notes with which an absence begins, and those with which one ends. */
const BEGINS = /^(frozen|leaving|left|blocked|stopped|stopped alone|stopped as the only page)$/
const ENDS = /^(resumed|restored|unblocked|continued)$/
const ADVICE = /^(NoQuorum|Starting).*show that tab/
/** The calls that may be refused after a lost hold. Lock requests never are. */
const WRITES = /^(count|add|update)$/
/** A request that has lost its lock rejects with a DOMException, whose code is a number. */
const LOST_IN_FLIGHT = /^(SessionExpired|ConnectionLoss|LockLost):|^\d+: AbortError: .* is not held any more: lost$/

/** A time in which the page did not run. A time that has not come yet is infinite. */
interface Absence {
  /** The note with which it began. */
  readonly kind: string
  readonly from: number
  to: number
}

interface Hold {
  readonly granted: Entry & { readonly name: string; readonly token: number }
  endedAt: number
}

/** The time between two writes in which a notice has asked the user to show another tab. */
interface Wait {
  readonly advised: Entry
  readonly from: number
  readonly to: number
}

export class PageHistory {
  readonly page: string
  /** The time of the last entry. */
  readonly lastAt: number
  readonly absences: Absence[] = []
  readonly holds: Hold[] = []
  readonly answers: readonly Call[]
  /** The calls that prove a working session. */
  readonly writes: readonly Call[]
  readonly losses: readonly Loss[]
  readonly waits: Wait[] = []
  readonly #notes: readonly Note[]
  /** For each absence, the times between which no hold of the page counts. */
  readonly #pauses: readonly { readonly from: number; readonly to: number }[]

  constructor(unsorted: readonly Entry[]) {
    const entries = [...unsorted].sort((a, b) => a.at - b.at)
    this.page = entries[0]?.page ?? ''
    this.lastAt = entries.at(-1)?.at ?? 0
    this.answers = entries.filter((entry) => entry.kind === 'answer')
    this.writes = this.answers.filter(({ name, error }) => /^(open|count)$/.test(name) && error === undefined)
    this.losses = entries.filter(
      (entry): entry is Loss => entry.kind === 'aborted' || (entry.kind === 'answer' && entry.error !== undefined),
    )
    this.#notes = entries.filter((entry): entry is Note => entry.kind === 'note')
    this.#readAbsences()
    this.#readHolds(entries)
    this.#readWaits()
    this.#pauses = this.absences.map((absence) => ({ from: absence.from, to: this.#countsFrom(absence) }))
  }

  notes(pattern: RegExp): Note[] {
    return this.#notes.filter(({ text }) => pattern.test(text))
  }

  /** Returns when the page stopped running after `from`, and at the latest `to`. */
  runsUntil(from: number, to: number): number {
    return Math.min(to, this.lastAt, this.absences.find((absence) => absence.to > from)?.from ?? to)
  }

  /** Returns the last time at which this hold's signal is known to have been live, and counted. */
  countsUntil({ granted, endedAt }: Hold): number {
    let until = Math.min(endedAt, this.lastAt)
    for (const { from, to } of [...this.#pauses].reverse()) if (from < until && until < to) until = from
    return until < granted.at ? 0 : until
  }

  /** Returns the first increment after each return from a stop, if the user has waited for it. */
  firstWritesWhenShown(): Call[] {
    return this.absences
      .filter(({ kind }) => kind.startsWith('stopped'))
      .flatMap((absence) => this.firstWriteFrom(this.#shownAfter(absence)) ?? [])
  }

  /** Returns the first successful increment, timed from `from`, if the user has waited for it. */
  firstWriteFrom(from: number): Call | null {
    const first = this.writes.find(({ since }) => since >= from)
    return first?.isTimed && this.runsUntil(from, first.at) === first.at ? { ...first, since: from } : null
  }

  exemptionOf(loss: Loss, sessionTimeout: number): Exemption | null {
    // The only page's session must survive any stop, so that stop excuses nothing.
    const absences = this.absences.filter(({ kind }) => kind !== 'stopped as the only page')
    if (loss.kind === 'answer') return this.#exemptionOfCall(loss, absences)
    const causes = absences.filter((absence) => absence.from < loss.at && loss.at < this.#recoveredAt(absence))
    // A stop ends a session only by its timeout, which each write restarts.
    const silence = loss.at - (this.writes.findLast(({ at }) => at < (causes[0]?.from ?? 0))?.since ?? 0)
    const isEarly = loss.text === 'session' && silence < sessionTimeout
    if (causes.some(({ kind }) => !(isEarly && kind.startsWith('stopped'))))
      return 'holds and sessions lost by an absence'
    const isInWait = this.waits.some(({ from, to }) => from < loss.at && loss.at < to)
    return isInWait && loss.text.endsWith(': suspended') ? 'holds lost in a wait for a stopped tab' : null
  }

  #exemptionOfCall({ name, since, at, error = '', outcome }: Call, absences: readonly Absence[]): Exemption | null {
    const interruptions = absences.filter(({ from, to }) => since < to && from < at)
    if (interruptions.some(({ kind }) => !kind.startsWith('stopped')))
      return 'calls in flight when a page froze, was left or was blocked'
    if (interruptions.length > 0) {
      if (!LOST_IN_FLIGHT.test(error)) return null
      return outcome === 'unknown'
        ? 'calls in flight at a stop, outcome unknown'
        : 'calls in flight at a stop, not applied'
    }
    const woken = absences.filter((absence) => absence.to <= since && since < this.#recoveredAt(absence))
    if (woken[0] === undefined || !/^(SessionExpired|LockLost):/.test(error)) return null
    const { from } = woken[0]
    const hasHeld = this.holds.some(({ granted, endedAt }) => granted.at < at && endedAt > from)
    return hasHeld && WRITES.test(name) && outcome === 'not-applied' ? 'refused writes of a woken holder' : null
  }

  /** Returns when a write that began after this absence was first answered. */
  #recoveredAt({ to }: Absence): number {
    return this.writes.find(({ since }) => since >= to)?.at ?? Infinity
  }

  #shownAfter({ to }: Absence): number {
    return this.#notes.find(({ text, at }) => text === 'shown' && at >= to)?.at ?? Infinity
  }

  /** Returns from when the page's holds count again. */
  #countsFrom(absence: Absence): number {
    const { kind, to } = absence
    // No event tells the keeper of a block.
    if (kind === 'blocked') return this.#recoveredAt(absence)
    if (!kind.startsWith('stopped')) return to
    const answeredAt = this.answers.find(({ name, since }) => since >= to && name !== 'release')?.at ?? Infinity
    return kind === 'stopped' ? Math.min(answeredAt, this.#shownAfter(absence)) : answeredAt
  }

  #readAbsences(): void {
    for (const { text, at } of this.#notes) {
      const current = this.absences.find(({ to }) => to === Infinity)
      if (current === undefined && BEGINS.test(text))
        this.absences.push({ kind: text === 'leaving' ? 'left' : text, from: at, to: Infinity })
      // A stopped page that is closed may meet any error.
      else if (current?.kind.startsWith('stopped') && text === 'left')
        this.absences.push({ kind: text, from: at, to: Infinity })
      else if (current !== undefined && ENDS.test(text)) current.to = at
    }
  }

  #readHolds(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind === 'granted') this.holds.push({ granted: entry, endedAt: Infinity })
      if (entry.kind !== 'ended') continue
      const hold = this.holds.findLast(({ granted }) => granted.token === entry.token)
      if (hold !== undefined) hold.endedAt = entry.at
    }
  }

  #readWaits(): void {
    for (const advised of this.notes(ADVICE)) {
      if (advised.at < (this.waits.at(-1)?.to ?? 0)) continue
      const from = this.writes.findLast(({ at }) => at < advised.at)?.at ?? 0
      const to = this.writes.find(({ at }) => at > advised.at)?.at ?? Infinity
      this.waits.push({ advised, from, to })
    }
  }
}
