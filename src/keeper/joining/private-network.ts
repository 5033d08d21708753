import { wait } from '../page/clock.ts'
import type { Servers } from './blocked-servers.ts'

// A page loads this only when it has waited for a server.

/**
 * When to look whether the browser keeps this page from a server, in milliseconds. It may be asking
 * the user until then.
 */
const LOOK_AT = [0, 2000, 9000, 29_000] as const

/** Addresses of this machine, and of networks that are not public. */
const LOOPBACK = /^(localhost|.*\.localhost|127\..*|\[::1\])$/
const PRIVATE = /^(10\..*|192\.168\..*|172\.(1[6-9]|2\d|3[01])\..*|169\.254\..*|\[f[cde].*\]|[^.]+|.*\.local)$/

/**
 * The state of the permission to reach this host. Null: the browser does not ask for one. Browsers
 * have one for this machine and one for its network; before, there was a single one.
 */
async function permissionFor(host: string): Promise<PermissionState | null> {
  for (const name of [LOOPBACK.test(host) ? 'loopback-network' : 'local-network', 'local-network-access']) {
    const status = await navigator.permissions.query({ name: name as PermissionName }).catch(() => null)
    if (status !== null) return status.state
  }
  return null
}

/**
 * A page of a public site may reach a server on a private address only if the user allows it. If
 * that is what keeps this page from one of these servers, this calls `tell`, once, with a message
 * that names the permission. `signal`: the servers are not used any more.
 */
export async function reportPermission(
  servers: Servers,
  tell: (message: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const began = performance.now()
  for (const at of LOOK_AT) {
    await wait(began + at - performance.now())
    for (const { url, open, connecting = false } of servers.status) {
      if (signal.aborted) return
      const { protocol, host, hostname, pathname } = new URL(url)
      const isPrivate = LOOPBACK.test(hostname) || PRIVATE.test(hostname)
      const state = open ? null : await permissionFor(hostname)
      // A page that comes from a private address itself needs no permission. Then a server that is
      // away refuses at once, while a browser that asks its user lets the connection wait. A name
      // may stand for an address of either kind.
      const isPublicPage = !LOOPBACK.test(location.hostname) && !PRIVATE.test(location.hostname)
      const isAsked =
        state === 'prompt' && isPrivate && (isPublicPage || (connecting && !LOOPBACK.test(location.hostname)))
      if (signal.aborted || !(state === 'denied' || isAsked)) continue
      const where = isPrivate ? 'has a private address' : 'may have a private address'
      const isCertain = state === 'denied' || isPublicPage
      const cause = isCertain
        ? 'and this browser has'
        : 'and has not answered yet. The network is slow, or this browser has'
      return tell(
        `The server ${protocol}//${host}${pathname} ${where}, ${cause} not allowed the page to reach such servers. Allow "Local network access" for this site: the browser asks for it, or has it in the site's settings.`,
      )
    }
  }
}
