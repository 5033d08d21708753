import { KeeperError } from '../../base/errors.ts'
import { warn } from '../../client/known-options.ts'
import type { Handler, TaskMap } from '../task-types.ts'
import { CopiedInput } from '../values/copier.ts'
import type { OutgoingValue } from '../values/outgoing.ts'
import { UnfitError } from '../worker/unfit-error.ts'
import type { Schemas } from './queue-options.ts'

/**
 * The interface that validators such as Zod, Valibot and ArkType share: Standard Schema, version 1
 * (standardschema.dev).
 */
export interface StandardSchema {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>
  }
}

export type SchemaResult =
  | { readonly value: unknown; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/**
 * Schemas for inputs and outputs, by the names of the tasks. `add` only checks an input: what the
 * schema returns is not sent. The page that runs the task checks it again, and its handler gets
 * what the schema returns. An output is checked before it is committed; what the schema returns is
 * committed.
 */
export type TaskSchemas<M extends TaskMap<M>> = {
  readonly [K in keyof M & string]?: { readonly in?: StandardSchema; readonly out?: StandardSchema }
}

/** Schemas for which there was a warning that they do not fit what arrives. */
const warned = new WeakSet<StandardSchema>()

/**
 * Checks the input as it will arrive, which is `sent`: a Date as its text, for example. Rejects
 * with BadArguments, which says what is wrong, and where. If the schema accepts the input only as
 * it was given, this warns once, and accepts it.
 */
export async function checkInput(schemas: Schemas, name: string, input: unknown, sent: OutgoingValue): Promise<void> {
  const schema = schemas.get(name)?.in
  if (schema === undefined) return
  const { issues } = await schema['~standard'].validate(await sent.arriving())
  if (issues === undefined) return
  const words = `input of ${name}: ${listIssues(issues)}`
  // Applications that are in use may have schemas that only fit the value before it is sent, for
  // example for a Date.
  const fitsBefore =
    (await schema['~standard'].validate(input instanceof CopiedInput ? input.value : input)).issues === undefined
  if (!fitsBefore) throw new KeeperError('BadArguments', words, { path: 'input' })
  if (!warned.has(schema))
    warn(`the schema accepts this value as it was given, but not as the task's handler will get it: ${words}`)
  warned.add(schema)
}

/**
 * Checks input and output of a handler. An input that does not fit was most probably added by a
 * page of another release, so the task is given back. Another attempt may give another output.
 */
export function withSchemas(
  schemas: Schemas,
  name: string,
  handler: Handler<unknown, unknown>,
): Handler<unknown, unknown> {
  const { in: input, out: output } = schemas.get(name) ?? {}
  if (input === undefined && output === undefined) return handler
  return async (given, context) => {
    let value = given
    if (input !== undefined) {
      const checked = await input['~standard'].validate(given)
      if (checked.issues !== undefined)
        throw new UnfitError(`its schema refuses the input of ${name}: ${listIssues(checked.issues)}`)
      value = checked.value
    }
    const made = await handler(value, context)
    if (output === undefined) return made
    const checked = await output['~standard'].validate(made)
    if (checked.issues !== undefined) throw new Error(`output of ${name}: ${listIssues(checked.issues)}`)
    return checked.value
  }
}

/** Throws if the schema for this name's output refuses the value. */
export async function checkOutput(schemas: Schemas, name: string, output: unknown): Promise<void> {
  const issues = (await schemas.get(name)?.out?.['~standard'].validate(output))?.issues
  if (issues !== undefined) throw new Error(`output of ${name}: ${listIssues(issues)}`)
}

const listIssues = (issues: readonly SchemaIssue[]): string =>
  issues
    .map(({ message, path = [] }) => {
      const where = path.map((one) => String(typeof one === 'object' ? one.key : one)).join('.')
      return where === '' ? message : `${where}: ${message}`
    })
    .join('; ')
