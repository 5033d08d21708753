// This is apart from value-text.ts, so that `serveTasks` does not load the code that reads values.
import { stringify } from 'devalue'
import { Copier, SentError, SentFile, type TakeBinary } from './copier.ts'

export const REDUCERS: Record<string, (value: unknown) => unknown> = {
  Error: (value: unknown) => (value instanceof SentError ? value.parts : undefined),
  File: (value: unknown) => (value instanceof SentFile ? value.number : undefined),
}

/**
 * Writes a value for the way from a Web Worker to its page, which then sends it on. `postMessage`
 * would lose `toJSON`, and would not say what cannot be sent. A Date stays one, so that the page's
 * schemas see what the handler has returned.
 */
export const toPageText = (argument: string, value: unknown, take?: TakeBinary): string =>
  stringify(new Copier(argument, true, take).copy(value, true), REDUCERS)
