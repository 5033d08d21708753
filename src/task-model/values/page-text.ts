// The serialization that Web Workers need. It is separate from value-text.ts, so that `serveTasks`
// does not load the code that parses values.
import { stringify } from 'devalue'
import { Copier, SentError, SentFile, type TakeBinary } from './copier.ts'

/** Tells the library devalue how to serialize the placeholders for errors and files. */
export const REDUCERS: Record<string, (value: unknown) => unknown> = {
  Error: (value: unknown) => (value instanceof SentError ? value.parts : undefined),
  File: (value: unknown) => (value instanceof SentFile ? value.number : undefined),
}

/**
 * Serializes a value for the trip from a Web Worker to its page, which then stores it.
 * `postMessage` would ignore `toJSON`, and would not report which part cannot be sent.
 * `argument` names the value in errors, and `take` extracts its files and bytes.
 */
export const toPageText = (argument: string, value: unknown, take?: TakeBinary): string =>
  stringify(new Copier(argument, true, take).copy(value, true), REDUCERS)
