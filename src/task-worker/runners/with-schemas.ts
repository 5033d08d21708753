import { listIssues, type Schemas } from '../../task-model/schemas.ts'
import { UnfitError } from '../unfit-error.ts'
import type { Runner } from './executor.ts'

/**
 * Wraps a runner so that its input and output are validated. An invalid input most probably comes
 * from a page with another schema, so the task is returned to the queue for another worker. An
 * invalid output is an ordinary failure, because another attempt may return a valid one.
 */
export function withSchemas(schemas: Schemas, name: string, runner: Runner): Runner {
  const { in: input, out: output } = schemas.get(name) ?? {}
  if (input === undefined && output === undefined) return runner
  const run: Runner['run'] = async (call, given, context) => {
    let value = given
    if (input !== undefined) {
      const checked = await input['~standard'].validate(given)
      if (checked.issues) throw new UnfitError(`its schema refuses the input of ${name}: ${listIssues(checked.issues)}`)
      value = checked.value
    }
    const made = await runner.run(call, value, context)
    if (output === undefined) return made
    const checked = await output['~standard'].validate(made)
    if (checked.issues) throw new Error(`output of ${name}: ${listIssues(checked.issues)}`)
    return checked.value
  }
  // There is no `runItems`, because the page must validate each item.
  return { run, itemsMax: runner.itemsMax, release: () => runner.release?.() }
}
