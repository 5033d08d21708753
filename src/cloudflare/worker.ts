import { equalBytes, utf8 } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import { routeOf } from '../member/signaling-setup.ts'
import { type Authorization, decideAccess, routeIn } from '../server/access.ts'
import { CLOSE, UNAUTHORIZED } from '../server/line.ts'
import { RateLimit } from '../server/rate-limit.ts'
import type { Attachment } from './object-connection.ts'
import { upgrade, type WorkerEnvironment } from './platform.ts'
import { settingsOf } from './settings.ts'

/** The options of {@link signalWorker}. */
export interface SignalWorkerOptions<Env = WorkerEnvironment> {
  /**
   * Decides whether a request may connect, after its origin and token were accepted. Return `true`
   * or an {@link Authorization} with an owner or a quota to accept it. Any other result refuses it,
   * and so does an error. `route` is the result of {@link routeOf} for the ensemble's name. A quota
   * counts only the logs of that route.
   *
   * @defaultValue Every request is accepted.
   */
  readonly authorize?: (
    request: Request,
    route: string,
    env: Env,
  ) => boolean | Authorization | Promise<boolean | Authorization>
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
   * variable is invalid.
   */
  fetch(request: Request, env: Env): Promise<Response>
}

/**
 * The header in which the Worker passes a client's address and authorization to the Durable Object.
 */
export const ATTACHMENT_HEADER = 'x-tabkeeper-attachment'
/**
 * The most addresses whose connection rate is tracked. At this number, all of them are forgotten.
 */
const ADDRESSES_MAX = 10_000

/**
 * Creates a signaling server for Cloudflare Workers, which stores logs like `tabkeeper signal
 * --keep`. Set its limits as environment variables of the Worker.
 *
 * @throws `KeeperError` with the code `BadArguments` for an unknown option, or if `authorize` is
 * not a function.
 */
export function signalWorker<Env extends WorkerEnvironment = WorkerEnvironment>(
  options: SignalWorkerOptions<Env> = {},
): SignalWorker<Env> {
  const { authorize = () => true, ...others } = options
  // `path` names the first invalid option, or is null if all are valid.
  const [path = typeof authorize === 'function' ? null : 'authorize'] = Object.keys(others)
  if (path !== null) {
    const why = path === 'authorize' ? 'must be a function' : 'is no option: set a variable, such as TABKEEPER_ORIGIN'
    throw new KeeperError('BadArguments', `${path} ${why}`, { path })
  }
  // Rate limits are per instance of the Worker, and not global.
  const rates = new Map<string, RateLimit>()
  const mayConnect = (address: string, perMinute: number): boolean => {
    if (rates.size >= ADDRESSES_MAX) rates.clear()
    const rate = rates.get(address) ?? new RateLimit(perMinute / 60, perMinute, Date.now())
    rates.set(address, rate)
    return rate.take(1, Date.now())
  }
  return {
    async fetch(request, env) {
      const { limits, origins, token } = settingsOf(env)
      const { headers } = request
      const url = new URL(request.url)
      const [origin, address] = [headers.get('origin'), headers.get('cf-connecting-ip') ?? '']
      if (origins !== null && origin !== null && !origins.includes(origin)) return refuse(403, 'not for this origin')
      if (!mayConnect(address, limits.connectionsPerMinute))
        return dismiss(request, 429, 'too many connections a minute from its address')
      if (!isUpgrade(request))
        return url.pathname.endsWith('/health') ? callObject(env, 'health', {}) : refuse(426, 'a WebSocket is needed')
      if (token !== null && !(await isSame(url.searchParams.get('token') ?? '', token)))
        return dismiss(request, 401, UNAUTHORIZED)
      // The route is the hash of the ensemble's name. Each route has its own Durable Object, which
      // runs the signaling server for it.
      const route = routeIn(url)
      if (route === null) return dismiss(request, 400, 'it is of an older release, and names no route; reload it')
      const access = await decideAccess(() => authorize(request, route, env), route, console.warn)
      if (access === null) return dismiss(request, 401, UNAUTHORIZED)
      const attachment = encodeURIComponent(JSON.stringify({ address, access } satisfies Attachment))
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
async function isSame(given: string, token: string): Promise<boolean> {
  const digest = async (text: string): Promise<Uint8Array> =>
    new Uint8Array(await crypto.subtle.digest('SHA-256', utf8(text)))
  return equalBytes(await digest(given), await digest(token))
}
