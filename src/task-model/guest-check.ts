// Decides whether a guest's result is stored. Guests are untrusted, so a result needs the explicit
// consent of `check`, or of a schema if there is no `check`.
import { refuse } from '../client/arguments.ts'
import { checkCallback } from '../recipes/arguments.ts'
import type { GuestResult, ServeGuestsOptions } from './guest-types.ts'
import { checkOutput, type Schemas } from './schemas.ts'

const REMEDY = 'Pass a `check`, or give the task an `out` schema. To trust every result, pass check: () => true'

/**
 * Returns a function that resolves with true if a result may be stored. Otherwise it resolves with
 * false, or rejects with the reason. Throws `BadArguments` if nothing would check any result.
 */
export function guestCheck<Result>(
  schemas: Schemas,
  check: ServeGuestsOptions<Result>['check'],
): (made: GuestResult) => Promise<boolean> {
  if (check !== undefined) checkCallback(check, 'check')
  else if ([...schemas.values()].every(({ out }) => out === undefined))
    throw refuse('check', `is needed, because a guest can send any result. ${REMEDY}`)
  return async (made) => {
    await checkOutput(schemas, made.name, made.result)
    if (check === undefined) {
      if (schemas.get(made.name)?.out !== undefined) return true
      throw new Error(`nothing checks the results of ${made.name}. ${REMEDY}`)
    }
    // A validator's report, such as `{ success: false }`, is truthy whatever it says.
    const verdict: unknown = await check(made as Result)
    if (typeof verdict === 'boolean') return verdict
    throw new Error(`\`check\` must return true or false, but returned ${verdict === null ? null : typeof verdict}`)
  }
}
