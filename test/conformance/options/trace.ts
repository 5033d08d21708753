import { createHash } from 'node:crypto'

/** The name of an observation begins with this if its value is a list of virtual times. */
export const TIMES = 'times of '

/** What a program has observed, by name. */
export type Observed = Readonly<Record<string, unknown>>

/** Collects the observations of a program. Only `append` records an order. */
export class Trace {
  readonly seen: Record<string, unknown> = {}

  set(name: string, value: unknown): void {
    this.seen[name] = value
  }

  /** Increments a counter, and returns it. */
  count(name: string): number {
    const count = Number(this.seen[name] ?? 0) + 1
    this.seen[name] = count
    return count
  }

  append(name: string, value: unknown): void {
    this.seen[name] = [...((this.seen[name] ?? []) as unknown[]), value]
  }

  /** Records the value or the error of a call. */
  async outcome(name: string, call: Promise<unknown>): Promise<void> {
    this.seen[name] = await call.then(summarize, describeError)
  }
}

/** The errors that programs throw begin with this text. The library may reword its own. */
export const OWN = 'own: '

export function describeError(error: unknown): string {
  const { name, code, message, failure, loss } = error as Record<string, unknown>
  const own = String(message).startsWith(OWN) && message
  return [typeof code === 'string' ? code : name, loss, own, failure && describeError(failure)]
    .filter(Boolean)
    .join(' ')
}

const digest = (data: string | Uint8Array): string => createHash('sha1').update(data).digest('hex').slice(0, 8)

/** Converts a value to short JSON that reflects its types and content. */
export async function summarize(value: unknown): Promise<unknown> {
  if (value instanceof Error) return describeError(value)
  if (value instanceof Blob) return `Blob ${value.type} ${digest(await value.text())}`
  if (value instanceof Uint8Array) return `Uint8Array ${digest(value)}`
  if (value instanceof Map) return { map: await summarize([...value]) }
  if (Array.isArray(value)) return Promise.all(value.map(summarize))
  if (typeof value === 'string' && value.length > 100) return `string ${digest(value)}`
  if (value === undefined) return 'undefined'
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries((await summarize(Object.entries(value))) as [string, unknown][])
}
