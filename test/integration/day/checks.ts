// Judges what the pages of an ordinary day have recorded.
import type { Answer, Entry, Totals } from './page.ts'

/** The violations of each promise. */
export type Violations = Readonly<Record<string, readonly string[]>>

/** Node 20 lacks `Map.groupBy`. */
function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map(items.map((item): [string, T[]] => [keyOf(item), []]))
  for (const item of items) groups.get(keyOf(item))?.push(item)
  return groups
}

const answersIn = (entries: readonly Entry[]): (Entry & Answer)[] => entries.filter((entry) => entry.kind === 'answer')

const acknowledged = (entries: readonly Entry[], call: string): Answer[] =>
  answersIn(entries).filter(({ name, error }) => name === call && error === undefined)

/** Returns the input of each call of this name, answered or not. */
export const inputsOf = (entries: readonly Entry[], call: string): string[] =>
  entries.flatMap((entry) => (entry.kind === 'call' && entry.name === call ? [entry.input] : []))

export const timeOf = (at: number): string => new Date(at).toISOString().slice(11, 23)

/** The share of returns after which a page's first calls may reject. One such return always may. */
const REJECTED_RETURNS_MAX = 0.2

/** Checks the returns that have this note. The entries must be in the order of their times. */
function checkReturns(entries: readonly Entry[], note: 'resumed' | 'restored'): string[] {
  const returns = entries.filter(
    (entry) => entry.kind === 'note' && /^(resumed|restored|unblocked|continued)$/.test(entry.text),
  )
  const rejected = answersIn(entries)
    .filter(({ excuse }) => excuse === 'woken')
    .map((call) => returns.findLast(({ page, at }) => page === call.page && at <= call.since))
  const all = returns.filter((entry) => 'text' in entry && entry.text === note)
  const count = all.filter((entry) => rejected.includes(entry)).length
  return count > Math.max(1, REJECTED_RETURNS_MAX * all.length) ? [`${count} of ${all.length} ${note} pages`] : []
}

/** A page that waits for a stopped tab says so within this time, in milliseconds. */
const ADVICE_WITHIN_MS = 8000
/** How long before and after such a notice the wait may abort holds and reject calls. */
const WAIT_MS = 15_000

const isAdvice = (entry: Entry): boolean =>
  entry.kind === 'note' && /^(NoQuorum|Starting).*show that tab/.test(entry.text)

/** Returns the first notice of each wait for a stopped tab. */
function waitsIn(entries: readonly Entry[]): Entry[] {
  const advice = entries.filter(isAdvice)
  return advice.filter(({ at }, n) => at - (advice[n - 1]?.at ?? 0) > ADVICE_WITHIN_MS)
}

/**
 * Checks a day on which hidden tabs are stopped. A page may wait if it names the remedy. Locks and
 * results may also wait for the session of a stopped page to expire.
 */
export function checkStoppedPages(entries: readonly Entry[]): Violations {
  const advice = entries.filter(isAdvice)
  const isInWait = (entry: Entry): boolean => advice.some(({ at }) => Math.abs(entry.at - at) < WAIT_MS)
  const rest = entries.filter((entry) => !((entry.kind === 'answer' || entry.kind === 'aborted') && isInWait(entry)))
  return {
    ...checkPages(rest),
    'no write waits without a notice that names the remedy': answersIn(rest)
      .filter(
        ({ name, isTimed, at, since }) => /^(open|count|add)$/.test(name) && isTimed && at - since > ADVICE_WITHIN_MS,
      )
      .map(({ at, page, name, since }) => `${timeOf(at)} ${page} ${name} took ${at - since} ms`),
  }
}

/** How long after a block the other pages may still learn of its effects, in milliseconds. */
const AFTER_BLOCK_MS = 2000

/**
 * Leaves out what hidden pages have lost while they waited for the vote of a blocked page in
 * WebKit. Only a page that has reported the missing quorum during that block is excused.
 */
export function withoutWaitsForBlockedVoters(entries: readonly Entry[]): Entry[] {
  const notes = (pattern: RegExp): Entry[] => entries.filter((one) => one.kind === 'note' && pattern.test(one.text))
  const unblocked = notes(/^unblocked$/)
  const reports = notes(/^NoQuorum/)
  const waits = notes(/^blocked$/).flatMap((block) => {
    const end = unblocked.find(({ page, at }) => page === block.page && at >= block.at)?.at ?? block.at
    return reports
      .filter(({ page, at }) => page !== block.page && at > block.at && at < end)
      .map(({ page }) => ({ page, from: block.at, to: end + AFTER_BLOCK_MS }))
  })
  const isLoss = (one: Entry): boolean => one.kind === 'aborted' || (one.kind === 'answer' && one.error !== undefined)
  return entries.filter(
    (one) => !(isLoss(one) && waits.some(({ page, from, to }) => page === one.page && one.at > from && one.at < to)),
  )
}

/** Describes how long the visible page has waited for stopped tabs. */
export function summarizeWaits(entries: readonly Entry[], switches: number): string[] {
  const opens = answersIn(entries)
    .filter(({ name, isTimed }) => name === 'open' && isTimed)
    .map(({ at, since }) => at - since)
  return [
    `${waitsIn(entries).length} waits for a stopped tab in ${switches} switches`,
    `${opens.filter((ms) => ms <= 3000).length} of ${opens.length} new pages had written their session within 3 s`,
  ]
}

export function checkPages(entries: readonly Entry[]): Violations {
  const texts = (kind: Entry['kind']): string[] =>
    entries.flatMap((entry) =>
      entry.kind === kind && 'text' in entry ? [`${timeOf(entry.at)} ${entry.page} ${entry.text}`] : [],
    )
  return {
    'every call of a running page succeeds': answersIn(entries)
      .filter(({ error, excuse }) => error !== undefined && excuse === null)
      .map(({ at, page, name, error }) => `${timeOf(at)} ${page} ${name}: ${error}`),
    'the first calls of a woken page rarely reject': [
      ...checkReturns(entries, 'resumed'),
      ...checkReturns(entries, 'restored'),
    ],
    'no hold aborts in a running page': texts('aborted'),
    'no two running pages are inside one lock': texts('overlap'),
    'no error is logged': texts('error'),
  }
}

export function checkTotals(entries: readonly Entry[], { counters, completions }: Totals): Violations {
  const tried = groupBy(inputsOf(entries, 'count'), (name) => name)
  const counted = groupBy(acknowledged(entries, 'count'), ({ input }) => input)
  const completed = groupBy(completions, (id) => id)
  const tasks = new Set([...acknowledged(entries, 'add').map(({ input }) => input), ...completions])
  return {
    'an acknowledged increment counts once, and an unanswered one at most once': [...tried].flatMap(([name, calls]) => {
      const total = counters[name] ?? 0
      const values = counted.get(name)?.map(({ value }) => value as number) ?? []
      const isRight =
        new Set(values).size === values.length && values.every((value) => value <= total) && total <= calls.length
      return isRight ? [] : [`${name} is ${total} after ${calls.length} calls and ${values.length} answers`]
    }),
    'each task completes once': [...tasks]
      .filter((id) => completed.get(id)?.length !== 1)
      .map((id) => `${id} has completed ${completed.get(id)?.length ?? 0} times`),
  }
}

/** Describes what has happened, and how long the visible page's calls have taken. */
export function summarize(entries: readonly Entry[]): string[] {
  const answers = answersIn(entries)
  const holds = entries.filter((entry) => entry.kind === 'held').filter(({ name }) => name === 'shared')
  /** Returns for how much of this call other running pages have held its lock. */
  const waited = (call: Entry & Answer): number =>
    holds
      .filter(({ page }) => call.name === 'lock' && page !== call.page)
      .reduce((sum, { since, at }) => sum + Math.max(0, Math.min(at, call.at) - Math.max(since, call.since)), 0)
  const isSlow = (call: Entry & Answer): boolean =>
    call.at - call.since >= 1000 && call.at - call.since - waited(call) >= 1000
  const share = (calls: typeof answers): string =>
    `${(100 - (100 * calls.filter(isSlow).length) / Math.max(1, calls.length)).toFixed(1)} %`
  const timed = answers.filter(({ isTimed }) => isTimed)
  const notes = (text: string): number => entries.filter((entry) => entry.kind === 'note' && entry.text === text).length
  const woken = answers.filter(({ excuse }) => excuse === 'woken')
  return [
    `${answers.length} calls, ${notes('resumed')} returns from a freeze, ${notes('restored')} from the back/forward cache`,
    `${woken.length} calls rejected because a woken page did not know of its lost session`,
    `${share(timed)} of the visible page's ${timed.length} calls took under a second`,
    [...groupBy(timed, ({ name }) => name)].map(([name, calls]) => `${name} ${share(calls)}`).join(', '),
  ]
}
