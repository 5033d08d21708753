// Compares what pages were told with what the tree holds in the end.
import type { Dump, Register } from './workload.ts'

/** One call of an operation. Times are in milliseconds. */
export interface Call {
  readonly name: string
  readonly input: unknown
  readonly start: number
  /** Infinite until it is known whether the call has taken effect. */
  end: number
  /** `refused`: the library has said that the call has no effect. `unknown`: it may have one. */
  outcome: 'ok' | 'refused' | 'unknown'
  value?: unknown
}

const count = <T>(all: readonly T[], one: T): number => all.filter((other) => other === one).length

/** An acknowledged call has one effect, a refused one has none, and no call has two. */
function checkEffects(calls: readonly Call[], name: string, effects: readonly string[]): string[] {
  const own = calls.filter((call) => call.name === name)
  const invented = effects.filter((id) => !own.some(({ input }) => input === id))
  return [
    ...invented.map((id) => `${name} ${id} has an effect, and was never called`),
    ...own.flatMap(({ input, outcome }) => {
      const times = count(effects, input)
      const isRight = outcome === 'unknown' ? times <= 1 : times === Number(outcome === 'ok')
      return isRight ? [] : [`${name} ${input} (${outcome}) has taken effect ${times} times`]
    }),
  ]
}

/** No call `sees` less than one `shows` that had ended before it began. */
function checkRealTime(calls: readonly Call[], shows: (call: Call) => number, sees: (call: Call) => number): string[] {
  return calls.flatMap((call) => {
    const earlier = calls.find((other) => other.end < call.start && shows(other) > sees(call))
    return earlier === undefined ? [] : [`${JSON.stringify(call)} misses ${JSON.stringify(earlier)}`]
  })
}

function checkAppends(calls: readonly Call[], { appended }: Dump): string[] {
  const acknowledged = calls.filter(({ name, outcome }) => name === 'append' && outcome === 'ok')
  const place = ({ value }: Call): number => value as number
  return [
    ...checkEffects(calls, 'append', appended),
    ...acknowledged.filter((call) => appended[place(call)] !== call.input).map(({ input }) => `${input} has moved`),
    ...checkRealTime(acknowledged, (call) => place(call) + 1, place),
  ]
}

/** Each version of the register has one value, so the versions are the only possible order. */
function checkRegister(calls: readonly Call[], { register }: Dump): string[] {
  const last: Call = {
    name: 'read',
    input: null,
    start: Number.MAX_VALUE,
    end: Infinity,
    outcome: 'ok',
    value: register,
  }
  const known = [...calls.filter(({ name, outcome }) => ['read', 'swap'].includes(name) && outcome === 'ok'), last]
  const before = (call: Call): Register => (call.name === 'swap' ? call.input : call.value) as Register
  const version = (call: Call): number => before(call).version + Number(call.name === 'swap')
  const values = new Map([[0, '0']])
  const problems = known.flatMap((call) => {
    const { value } = before(call)
    const first = values.get(version(call)) ?? value
    values.set(version(call), first)
    return first === value ? [] : [`version ${version(call)} has the values ${first} and ${value}`]
  })
  for (const [at, value] of values) {
    const isWritten = calls.some(
      (call) =>
        call.name === 'swap' && call.outcome !== 'refused' && version(call) === at && before(call).value === value,
    )
    if (at > 0 && !isWritten) problems.push(`no page has written ${value} as version ${at}`)
  }
  return [...problems, ...checkRealTime(known, version, (call) => before(call).version)]
}

function checkLock(calls: readonly Call[], { guarded }: Dump): string[] {
  // A call may fail while it releases the lock, after its change.
  const changes = calls.map((call): Call => (call.outcome === 'refused' ? { ...call, outcome: 'unknown' } : call))
  return [
    ...checkEffects(
      changes,
      'guarded',
      guarded.map(([id]) => id),
    ),
    ...guarded.flatMap(([id, read], at) =>
      read === at ? [] : [`${id} has read ${read} under the lock, and not ${at}`],
    ),
  ]
}

/** Returns the violations of each promise. */
export const check = (calls: readonly Call[], dump: Dump): Readonly<Record<string, readonly string[]>> => ({
  'acknowledged appends are there once, in real-time order': checkAppends(calls, dump),
  'the register is linearizable': checkRegister(calls, dump),
  'the lock has one holder at a time': checkLock(calls, dump),
  'no task is lost, and none completes twice': checkEffects(calls, 'task', dump.effects),
})
