/** What `authorize` may return in place of `true`. */
export interface Authorization {
  /** Your name for the user, up to 256 characters. A log belongs to the first owner that uses it. */
  readonly owner?: string
  /**
   * The most bytes that all logs of this owner may have together; without an owner, that one log
   * may have. It replaces `keepBytesPerEnsemble`, and is stored whenever the owner connects.
   */
  readonly quota?: number
}

/** What is known of a connection when it is accepted. */
export interface Access extends Authorization {
  readonly route?: string
}

const OWNER_LENGTH_MAX = 256

/** The route in the address of a connection. Null: it has none, as with pages of older releases. */
export function routeIn(url: URL): string | null {
  const route = url.searchParams.get('route') ?? ''
  return /^[0-9a-f]{32}$/.test(route) ? route : null
}

/** Asks the application about a connection. Null: it is refused. `failed` gets the application's bug. */
export async function decideAccess(
  authorize: () => unknown,
  route: string | null,
  failed: (message: string) => void,
): Promise<Access | null> {
  let answer: unknown
  try {
    answer = await authorize()
  } catch (error) {
    failed(`authorize has thrown, so a connection was refused: ${String(error)}`)
    return null
  }
  const routed = route === null ? {} : { route }
  if (answer === true) return routed
  // An object without these fields refuses, because a released program may return one by accident.
  const { owner, quota } = (typeof answer === 'object' ? (answer ?? {}) : {}) as Authorization
  if (owner === undefined && quota === undefined) return null
  const isOwner = owner === undefined || (typeof owner === 'string' && owner.length <= OWNER_LENGTH_MAX)
  if (isOwner && (quota === undefined || (Number.isFinite(quota) && quota >= 0)))
    return { ...routed, ...(owner !== undefined && { owner }), ...(quota !== undefined && { quota }) }
  failed(
    `authorize must return an owner of up to ${OWNER_LENGTH_MAX} characters and a finite quota in bytes, so a connection was refused.`,
  )
  return null
}
