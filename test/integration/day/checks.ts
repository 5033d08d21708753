// Judges what the pages of an ordinary day have recorded.

import type { Answer, Entry, Totals } from './page.ts'
import { type Exemption, type Loss, PageHistory } from './page-history.ts'

/** The violations of each promise. */
export type Violations = Readonly<Record<string, readonly string[]>>

export interface Rules {
  /** In milliseconds. */
  readonly sessionTimeout: number
  /** True if hidden tabs are stopped without an event. */
  readonly stopsTabs: boolean
  /** True if the worker of a blocked page stops too, and has a vote, as in WebKit. */
  readonly blocksVoters: boolean
}

/** The promises that the simulator reports under rules of their own. */
export const PROMISES = {
  keepsHolds: 'a running page keeps its holds and its session',
  oneHolder: "no running page has a live signal after its successor's grant",
} as const

const DEFAULT_RULES: Rules = { sessionTimeout: 10_000, stopsTabs: false, blocksVoters: false }

export const answersIn = (entries: readonly Entry[]): (Entry & Answer)[] =>
  entries.filter((entry) => entry.kind === 'answer')

const updatesIn = (entries: readonly Entry[]) => entries.filter((entry) => entry.kind === 'updated')

const acknowledged = (entries: readonly Entry[], call: string): Answer[] =>
  answersIn(entries).filter(({ name, error }) => name === call && error === undefined)

/** Returns the input of each call of this name, answered or not. */
export const inputsOf = (entries: readonly Entry[], call: string): string[] =>
  entries.flatMap((entry) => (entry.kind === 'call' && entry.name === call ? [entry.input] : []))

export const timeOf = (at: number): string => new Date(at).toISOString().slice(11, 23)

const lineOf = ({ at, page }: Entry, what: string): string => `${timeOf(at)} ${page} ${what}`

const historiesOf = (entries: readonly Entry[]): PageHistory[] =>
  [...Map.groupBy(entries, ({ page }) => page).values()].map((ofPage) => new PageHistory(ofPage))

/** The share of returns with an event after which a page's writes may be refused. One always may. */
const REFUSED_RETURNS_MAX = 0.2
/** The share of switches after which the visible page may wait for a stopped tab. Two always may. */
const WAITS_MAX = 0.1
/** A write is answered within this time, or a notice names the remedy, in milliseconds. */
const ADVICE_WITHIN_MS = 8000
/** After such a notice, the user shows the other tabs, and the page writes within this time. */
const REMEDY_WITHIN_MS = 10_000
/** A lock or a result may take this much longer than a stopped page's session, in milliseconds. */
const AFTER_EXPIRY_MS = 10_000
/** How long after a block the other pages may still learn of its effects, in milliseconds. */
const AFTER_BLOCK_MS = 2000

/** Returns each rejection and each loss of a hold or a session, with its exemption if it has one. */
function judgeLosses(pages: readonly PageHistory[], { blocksVoters, sessionTimeout }: Rules) {
  const blocks = blocksVoters ? pages.flatMap(({ absences }) => absences.filter(({ kind }) => kind === 'blocked')) : []
  /** Only a page that has reported the missing quorum during that block is excused. */
  const waitsForBlock = (page: PageHistory, { at }: Loss): boolean =>
    blocks.some(
      ({ from, to }) =>
        from < at && at < to + AFTER_BLOCK_MS && page.notes(/^NoQuorum/).some((one) => from < one.at && one.at < to),
    )
  return pages.flatMap((page) =>
    page.losses.map((loss) => {
      const exemption: Exemption | null =
        page.exemptionOf(loss, sessionTimeout) ?? (waitsForBlock(page, loss) ? 'losses beside a blocked voter' : null)
      return { page, loss, exemption }
    }),
  )
}

/** Finds the signals that counted as live after the same lock had been granted to a successor. */
function findStaleHolds(pages: readonly PageHistory[]): string[] {
  const holds = pages.flatMap((page) => page.holds.map((hold) => ({ ...hold, until: page.countsUntil(hold) })))
  return [...Map.groupBy(holds, ({ granted }) => granted.name).values()].flatMap((ofLock) => {
    let successor: Entry | undefined
    return ofLock
      .sort((a, b) => b.granted.token - a.granted.token)
      .flatMap(({ granted, until }) => {
        const next = successor
        if (next === undefined || granted.at < next.at) successor = granted
        if (next === undefined || Math.floor(until) <= next.at) return []
        return [`${timeOf(until)} ${granted.page} ${granted.name}, which ${next.page} got at ${timeOf(next.at)}`]
      })
  })
}

/** Checks how long the visible page has waited, on a day with stopped tabs. */
function checkWaits(pages: readonly PageHistory[], { sessionTimeout }: Rules): Violations {
  const slow = (names: RegExp, ms: number): string[] =>
    pages.flatMap((page) =>
      page.answers
        .filter(({ name, watched }) => names.test(name) && watched > ms)
        .filter(({ since }) => !page.waits.some(({ advised, to }) => advised.at <= since + ms && since < to))
        .map((call) => lineOf(call, `${call.name} took ${Math.round(call.at - call.since)} ms`)),
    )
  return {
    'no call waits without a notice that names the remedy': slow(/^(open|read|count|add|update)$/, ADVICE_WITHIN_MS),
    "locks and tasks pass on when a stopped page's session times out": slow(
      /^(lock|result)$/,
      sessionTimeout + AFTER_EXPIRY_MS,
    ),
    'showing the other tabs ends a wait': pages.flatMap((page) =>
      page.waits
        .filter(({ advised, to }) => page.runsUntil(advised.at, to) - advised.at > REMEDY_WITHIN_MS)
        .map(({ advised }) => lineOf(advised, `has not written within ${REMEDY_WITHIN_MS} ms of its notice`)),
    ),
  }
}

/** Checks the promises that no later entry can restore, once each page has answered again. */
export function checkPages(entries: readonly Entry[], rules = DEFAULT_RULES): Violations {
  const pages = historiesOf(entries)
  const losses = judgeLosses(pages, rules).flatMap(({ loss, exemption }) => (exemption === null ? [loss] : []))
  return {
    'every call of a running page succeeds': answersIn(losses).map((call) =>
      lineOf(call, `${call.name} (${call.outcome}): ${call.error}`),
    ),
    [PROMISES.keepsHolds]: losses.flatMap((loss) => (loss.kind === 'aborted' ? [lineOf(loss, loss.text)] : [])),
    [PROMISES.oneHolder]: findStaleHolds(pages),
    'no error is logged': entries.flatMap((entry) => (entry.kind === 'error' ? [lineOf(entry, entry.text)] : [])),
    ...(rules.stopsTabs ? checkWaits(pages, rules) : {}),
  }
}

/**
 * Like `checkPages` for a day that continues. It leaves out the holds that a page has lost since its
 * last write, because a notice may still explain them.
 */
export function checkPagesSoFar(entries: readonly Entry[], rules: Rules): Violations {
  const lastWrites = new Map(historiesOf(entries).map(({ page, writes }) => [page, writes.at(-1)?.at ?? 0]))
  const isOpen = ({ kind, page, at }: Entry): boolean => kind === 'aborted' && at > (lastWrites.get(page) ?? 0)
  return checkPages(
    entries.filter((entry) => !isOpen(entry)),
    rules,
  )
}

/** Checks that the exemptions stay rare. This needs the whole day. */
export function checkRates(entries: readonly Entry[], rules: Rules, switches: number): Violations {
  const pages = historiesOf(entries)
  const refused = new Set(
    judgeLosses(pages, rules)
      .filter(({ exemption }) => exemption === 'refused writes of a woken holder')
      .map(({ page, loss }) => page.absences.findLast(({ to }) => to <= loss.at)),
  )
  const waits = pages.flatMap((page) => page.waits).length
  return {
    'the first writes after a freeze or Back are rarely refused': ['frozen', 'left'].flatMap((kind) => {
      const returns = pages.flatMap(({ absences }) => absences).filter((one) => one.kind === kind && one.to < Infinity)
      const count = returns.filter((one) => refused.has(one)).length
      return count > Math.max(1, REFUSED_RETURNS_MAX * returns.length)
        ? [`${count} of ${returns.length} ${kind} pages`]
        : []
    }),
    'a page rarely waits for a stopped tab':
      waits > Math.max(2, WAITS_MAX * switches) ? [`${waits} waits in ${switches} switches`] : [],
  }
}

export function checkTotals(entries: readonly Entry[], { counters, cells = {}, completions }: Totals): Violations {
  const tried = Map.groupBy(inputsOf(entries, 'count'), (name) => name)
  const counted = Map.groupBy(acknowledged(entries, 'count'), ({ input }) => input)
  const completed = Map.groupBy(completions, (id) => id)
  const refused = answersIn(entries).filter(({ outcome }) => outcome === 'not-applied')
  const tasks = new Set([...acknowledged(entries, 'add').map(({ input }) => input), ...completions])
  return {
    'an acknowledged increment counts once, and an unanswered one at most once': [...tried].flatMap(([name, calls]) => {
      const total = counters[name] ?? 0
      const values = counted.get(name)?.map(({ value }) => value as number) ?? []
      const most = calls.length - refused.filter((call) => call.name === 'count' && call.input === name).length
      const isRight = new Set(values).size === values.length && values.every((value) => value <= total) && total <= most
      return isRight ? [] : [`${name} is ${total} after ${most} calls that may count, and ${values.length} answers`]
    }),
    'no update under a lock or a term is lost': [...Map.groupBy(updatesIn(entries), ({ name }) => name)].flatMap(
      ([name, updates]) =>
        [...Map.groupBy(updates, ({ value }) => String(value))]
          .filter(([value, same]) => same.length > 1 || Number(value) > (cells[name] ?? 0))
          .flatMap(([value, same]) =>
            same.map((one) => lineOf(one, `wrote ${value} (${one.way}), and ${name} is ${cells[name]}`)),
          ),
    ),
    'each task completes once': [...tasks]
      .filter((id) => completed.get(id)?.length !== 1)
      .map((id) => `${id} has completed ${completed.get(id)?.length ?? 0} times`),
    'a task that was not added does not run': refused
      .filter(({ name, input }) => name === 'add' && completed.has(input))
      .map(({ input }) => input),
  }
}

/** Returns how often each exemption was used. */
export function countExemptions(entries: readonly Entry[], rules: Rules): (readonly [string, number])[] {
  const used = judgeLosses(historiesOf(entries), rules).flatMap(({ exemption }) => exemption ?? [])
  return [...Map.groupBy(used.sort(), (name) => name)].map(([name, uses]) => [name, uses.length])
}

/** Describes the updates under holds, and how many writes of other data a lost hold has refused. */
export function summarizeLocks(entries: readonly Entry[]): string[] {
  const ways = [...Map.groupBy(updatesIn(entries), ({ way }) => way)].map(([way, all]) => `${all.length} ${way}`)
  const refusals = /^LockLost:|^SessionExpired:.* while this page held /
  const share = (names: RegExp): string => {
    const calls = answersIn(entries).filter(({ name }) => names.test(name))
    return `${calls.filter(({ error = '' }) => refusals.test(error)).length} of ${calls.length}`
  }
  const late = entries.filter((entry) => entry.kind === 'note' && entry.text.startsWith('late write: LockLost'))
  return [
    `updates without a guard: ${ways.join('; ')}`,
    `refused after a lost hold: ${share(/^update$/)} updates, ${late.length} late ones, ${share(/^(count|add)$/)} unrelated writes`,
  ]
}

/** Describes the stops, and how long the visible page has waited for stopped tabs. */
export function summarizeStops(entries: readonly Entry[], switches: number): string[] {
  const pages = historiesOf(entries)
  const stops = pages.flatMap(({ absences }) => absences).filter(({ kind }) => kind.startsWith('stopped'))
  const returns = (kind: string): number => stops.filter((one) => one.kind === kind && one.to < Infinity).length
  const notes = (text: RegExp): Entry[] => pages.flatMap((page) => page.notes(text))
  const opens = answersIn(entries).filter(({ name, isTimed }) => name === 'open' && isTimed)
  return [
    `returns from a stop: ${returns('stopped')} with company, ${returns('stopped alone')} alone, ${returns('stopped as the only page')} as the only page`,
    `${notes(/^busy while hidden$/).length} blocks of a hidden page`,
    `${pages.flatMap(({ waits }) => waits).length} waits for a stopped tab in ${switches} switches`,
    `${opens.filter(({ at, since }) => at - since <= 3000).length} of ${opens.length} new pages had written their session within 3 s`,
  ]
}

/**
 * Describes how long the visible page's first write took while another tab was stopped: after a
 * return to a stopped page, and after the idle stretches, which ended at the times `idleEnds`.
 */
export function summarizeFirstWrites(entries: readonly Entry[], idleEnds: readonly number[]): string[] {
  const pages = historiesOf(entries)
  // A tab that is closed while it is stopped records no end of its stop, but that it is left.
  const stops = pages.flatMap(({ absences, lastAt }) =>
    absences
      .filter(({ kind }) => kind.startsWith('stopped'))
      .map(({ from, to }) => ({ from, to: to < Infinity ? to : lastAt })),
  )
  const increments = answersIn(entries)
    .filter(({ name, watched }) => name === 'count' && watched > 0)
    .sort((a, b) => a.since - b.since)
  const afterIdle = idleEnds.flatMap((end) => {
    const first = increments.find(({ since }) => since >= end)
    return (first && pages.find(({ page }) => page === first.page)?.firstWriteFrom(first.since)) ?? []
  })
  const isAfterIdle = (write: Entry): boolean =>
    afterIdle.some(({ page, at }) => page === write.page && at === write.at)
  const others = pages.flatMap((page) => page.firstWritesWhenShown()).filter((write) => !isAfterIdle(write))
  const describe = (writes: readonly (Entry & Answer)[]): string => {
    const sorted = writes
      .filter(({ at }) => stops.some(({ from, to }) => from < at && at < to))
      .sort((a, b) => a.at - a.since - (b.at - b.since))
    const median = sorted[sorted.length >> 1]
    const slowest = sorted.at(-1)
    if (median === undefined || slowest === undefined) return 'none'
    const took = ({ at, since }: Entry & Answer): string => `${Math.round(at - since)} ms`
    return `${sorted.length}, median ${took(median)}, slowest ${took(slowest)} (${timeOf(slowest.since)} ${slowest.page})`
  }
  return [
    `first writes beside a stopped tab: ${describe([...others, ...afterIdle])}`,
    `of these, after the ${idleEnds.length} idle stretches: ${describe(afterIdle)}`,
  ]
}

/** Describes what has happened, and how long the visible page's calls have taken. */
export function summarize(entries: readonly Entry[]): string[] {
  const answers = answersIn(entries)
  const holds = entries.filter((entry) => entry.kind === 'held')
  /** Returns for how much of this call other running pages have held its lock. */
  const waited = (call: Entry & Answer): number =>
    holds
      .filter(({ page, name }) => call.name === 'lock' && name === call.input && page !== call.page)
      .reduce((sum, { since, at }) => sum + Math.max(0, Math.min(at, call.at) - Math.max(since, call.since)), 0)
  const isSlow = (call: Entry & Answer): boolean =>
    call.at - call.since >= 1000 && call.at - call.since - waited(call) >= 1000
  const share = (calls: typeof answers): string =>
    `${(100 - (100 * calls.filter(isSlow).length) / Math.max(1, calls.length)).toFixed(1)} %`
  const timed = answers.filter(({ isTimed }) => isTimed)
  const notes = (text: string): number => entries.filter((entry) => entry.kind === 'note' && entry.text === text).length
  return [
    `${answers.length} calls, ${notes('resumed')} returns from a freeze, ${notes('restored')} from the back/forward cache`,
    `${share(timed)} of the visible page's ${timed.length} calls took under a second`,
    [...Map.groupBy(timed, ({ name }) => name)].map(([name, calls]) => `${name} ${share(calls)}`).join(', '),
  ]
}
