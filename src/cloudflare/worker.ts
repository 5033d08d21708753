import { equalBytes, utf8 } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import { probablyMeant } from '../base/probably-meant.ts'
import { routeOf } from '../member/signaling-setup.ts'
import { type Authorization, acceptedTokens, decideAccess, routeIn } from '../server/access.ts'
import { callIce, type IceResult, isLoopback, NO_ICE, warnOfExposedTurn } from '../server/ice.ts'
import { CLOSE, UNAUTHORIZED, WRONG_ORIGIN } from '../server/line.ts'
import { RatesByAddress } from '../server/rate-limit.ts'
import { Refusals } from '../server/refusals.ts'
import { checkTurn } from '../server/settings/settings.ts'
import { fromVariables, refuseSetting } from '../server/settings/sources.ts'
import type { Attachment } from './object-connection.ts'
import { upgrade, type WorkerEnvironment } from './platform.ts'
import { type Settings, settingsOf } from './settings.ts'

/** The options of {@link signalWorker}. */
export interface SignalWorkerOptions<Env = WorkerEnvironment> {
  /**
   * Decides whether a request may connect, after its origin and token were accepted. Return `true`
   * or an {@link Authorization} with an owner or a quota to accept it. Any other result refuses it,
   * and so does an error, or a call that takes longer than 10 s. `route` is the result of
   * {@link routeOf} for the ensemble's name. A quota counts only the logs of that route.
   *
   * @defaultValue Every request is accepted.
   */
  readonly authorize?: (
    request: Request,
    route: string,
    env: Env,
  ) => boolean | Authorization | Promise<boolean | Authorization>
  /**
   * Returns STUN and TURN servers for a page, in addition to those of `TABKEEPER_ICE`. It is called
   * for each accepted connection, so cache what you fetch. A page reconnects after an hour to get new
   * credentials, so they must last longer. If it throws or takes over 2 s, that is logged, and the
   * page asks again after a minute.
   *
   * @defaultValue Pages get only the servers of `TABKEEPER_ICE`.
   */
  readonly ice?: (request: Request, route: string, env: Env) => IceResult | Promise<IceResult>
}

/**
 * A signaling server, for use as a Worker's default export. Your own Worker can also call `fetch`
 * for some of its paths.
 */
export interface SignalWorker<Env = WorkerEnvironment> {
  /**
   * Handles a WebSocket upgrade, or a health check at a path that ends with `/health`.
   *
   * @throws `KeeperError` with the code `BadArguments` if the binding `ENSEMBLES` is missing or a
   * variable is invalid or misspelt.
   */
  fetch(request: Request, env: Env): Promise<Response>
}

/**
 * The header in which the Worker passes a client's address and authorization to the Durable Object.
 */
export const ATTACHMENT_HEADER = 'x-tabkeeper-attachment'

/**
 * Creates a signaling server for Cloudflare Workers, which stores logs like `tabkeeper signal
 * --keep`. Set its limits as environment variables of the Worker.
 *
 * @throws `KeeperError` with the code `BadArguments` for an unknown option, or if `authorize` or
 * `ice` is not a function.
 */
export function signalWorker<Env extends WorkerEnvironment = WorkerEnvironment>(
  options: SignalWorkerOptions<Env> = {},
): SignalWorker<Env> {
  const { authorize = () => true, ice, ...others } = options
  for (const [name, value] of Object.entries(others)) {
    if (value === undefined) continue
    const meant = probablyMeant(name, { authorize: 'auth verifyClient', ice: 'iceServers turn' })
    const hint = meant === null ? 'set a variable, such as TABKEEPER_ORIGIN' : `did you mean ${meant}?`
    throw refuseSetting({ name }, `is no option: ${hint}`)
  }
  for (const [name, value] of Object.entries({ authorize, ice }))
    if (value !== undefined && typeof value !== 'function') throw refuseSetting({ name }, 'must be a function')
  // Warnings and rate limits are per instance of the Worker, and not global.
  const refusals = new Refusals((message) => console.warn(message))
  const warned = new Set<string>()
  const warnOnce = (message: string): void => {
    if (!warned.has(message)) console.warn(message)
    warned.add(message)
  }
  let rates: RatesByAddress | undefined
  const known = new WeakMap<Env, Settings>()
  const read = (env: Env): Settings => {
    const settings = settingsOf(env, warnOnce)
    checkTurn({ ...settings, hasIceFunction: ice !== undefined, authorize: options.authorize }, fromVariables(env))
    known.set(env, settings)
    return settings
  }
  return {
    async fetch(request, env) {
      const settings = known.get(env) ?? read(env)
      const { origins, token, connectionsPerMinute } = settings
      const { headers } = request
      const url = new URL(request.url)
      const origin = headers.get('origin')
      const address = headers.get('cf-connecting-ip') ?? ''
      if ((ice ?? settings.ice) === undefined && !isLoopback(url.hostname)) warnOnce(`${NO_ICE} Set TABKEEPER_ICE.`)
      if (origins !== undefined && origin !== null && !origins.includes(origin)) {
        refusals.wrongOrigin(origin)
        return dismiss(request, 403, WRONG_ORIGIN)
      }
      rates ??= new RatesByAddress(connectionsPerMinute / 60, connectionsPerMinute)
      if (!rates.take(address, Date.now()))
        return dismiss(request, 429, 'too many connections a minute from its address')
      if (!isUpgrade(request))
        return url.pathname.endsWith('/health') ? callObject(env, 'health', {}) : refuse(426, 'a WebSocket is needed')
      if (token !== undefined && !(await isAmong(url.searchParams.get('token') ?? '', acceptedTokens(token)))) {
        refusals.wrongToken()
        return dismiss(request, 401, UNAUTHORIZED)
      }
      // The route is the hash of the ensemble's name. Each route has its own Durable Object, which
      // runs the signaling server for it.
      const route = routeIn(url)
      if (route === null) return dismiss(request, 400, 'it is of an older release, and names no route; reload it')
      const failed = (message: string): void => refusals.report('authorizeFailed', message)
      const access = await decideAccess(() => authorize(request, route, env), route, failed)
      if (access === null) return dismiss(request, 401, UNAUTHORIZED)
      const servers = ice && (await callIce(() => ice(request, route, env), refusals))
      warnOfExposedTurn(servers ?? [], { ...settings, authorize: options.authorize }, warnOnce)
      const attachment = encodeURIComponent(JSON.stringify({ address, access, ice: servers } satisfies Attachment))
      const passed = { upgrade: 'websocket', [ATTACHMENT_HEADER]: attachment, ...(origin !== null && { origin }) }
      return callObject(env, route, { headers: passed })
    },
  }
}

/**
 * Deletes the stored logs of all ensembles with this name, and resolves with the number of deleted
 * logs.
 *
 * @throws `KeeperError` with the code `BadArguments` if `name` is not a string.
 */
export async function deleteEnsemble(env: WorkerEnvironment, name: string): Promise<number> {
  if (typeof name !== 'string') throw new KeeperError('BadArguments', 'name must be a string', { path: 'name' })
  return (await callObject(env, await routeOf(name), { method: 'DELETE' })).json()
}

/**
 * Refuses a request. Browsers hide the HTTP status of a failed upgrade, so a page instead gets a
 * WebSocket that closes with the reason.
 */
export function dismiss(request: Request, status: number, reason: string): Response {
  if (!isUpgrade(request) || !request.headers.has('origin')) return refuse(status, reason)
  const [response, socket] = upgrade()
  socket.accept()
  socket.close(CLOSE.tryLater, reason)
  return response
}

/** Sends a request to the Durable Object with this name: a route, or `health`. */
const callObject = ({ ENSEMBLES }: WorkerEnvironment, name: string, init: RequestInit): Promise<Response> =>
  ENSEMBLES.get(ENSEMBLES.idFromName(name) as never).fetch('https://ensemble/', init) as Promise<Response>

const isUpgrade = ({ headers }: Request): boolean => headers.get('upgrade')?.toLowerCase() === 'websocket'

const refuse = (status: number, reason: string): Response => new Response(`${reason}\n`, { status })

/** Compares digests, so that the timing reveals nothing about the token. */
async function isAmong(given: string, tokens: readonly string[]): Promise<boolean> {
  const digest = async (text: string): Promise<Uint8Array> =>
    new Uint8Array(await crypto.subtle.digest('SHA-256', utf8(text)))
  const presented = await digest(given)
  return (await Promise.all(tokens.map(digest))).some((one) => equalBytes(presented, one))
}
