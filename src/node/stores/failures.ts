// What the errors of a store mean for its operator.
import { reasonOf } from '../leveldb/store.ts'
import { dialFailure } from '../net/address.ts'

/** Node's name of an error, or PostgreSQL's SQLSTATE. */
export const codeOf = (error: unknown): string => String((error as { readonly code?: unknown }).code)

/** 25006 is a standby that may be promoted, and 57014 and 55P03 are the database's deadlines. */
const TRANSIENT =
  /^(LEVEL_LOCKED|ECONN.*|EPIPE|ETIMEDOUT|EAI_AGAIN|ENOTFOUND|E.*UNREACH|57P0.|53300|08...|25006|57014|55P03)$/

/** Returns true if the store failed to open for a reason that a retry will probably overcome. */
export function isTransient(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (TRANSIENT.test(codeOf(cause))) return true
    if (/open in this process|^Connection terminated|^connect ENOENT|timeout|synchronous standby/.test(cause.message))
      return true
  }
  return false
}

/** The patterns match an error's code, followed by its message. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /^\w*(CERT|UNABLE_TO_VERIFY)/,
    "Add sslmode=verify-full&sslrootcert=FILE to the URL, with your provider's CA certificate, or sslmode=no-verify to encrypt without a check",
  ],
  [/does not support SSL/, 'Turn TLS on at the database, or put sslmode=disable in the URL'],
  [
    /no encryption|SSL off|SSL.* required|connection is insecure/,
    'If the database demands TLS, add sslmode=verify-full to the URL',
  ],
  [
    /^(42501|3F000) /,
    'The user needs GRANT USAGE, CREATE ON SCHEMA public for `tabkeeper init`, and else GRANT SELECT, INSERT, UPDATE, DELETE ON tabkeeper',
  ],
  [/^25006 /, 'The database is read-only or a standby, but the URL must lead to a writable primary'],
  [
    /^(57014|55P03) |no answer within/,
    'The database may be unreachable, or wait for a lock or for its synchronous standby',
  ],
  [/^ERR_INVALID_URL |URI malformed/, 'Percent-encode special characters in the password, such as / ? # and %'],
]

/** Returns the cause of a store's failure, and its remedy if one is known. */
export function explain(error: unknown): string {
  const reason = reasonOf(error) || dialFailure(error)
  const remedy = REMEDIES.find(([pattern]) => pattern.test(`${codeOf(error)} ${reason}`))?.[1]
  return remedy === undefined ? reason : `${reason}. ${remedy}`
}
