import { swallow } from '../../base/debug.ts'
import { wait } from '../../base/wait.ts'
import type { Servers } from './blocked-servers.ts'

// Detects that the browser's "Local network access" permission blocks a connection to a server. The
// check starts only if a server has not connected promptly.

/**
 * When to check the permission, in milliseconds after the start. It is checked repeatedly because
 * the browser may still be prompting the user.
 */
const LOOK_AT = [0, 2000, 9000, 29_000] as const

/** Host names of this machine, and of private networks. */
const LOOPBACK = /^(localhost|.*\.localhost|127\..*|\[::1\])$/
const PRIVATE = /^(10\..*|192\.168\..*|172\.(1[6-9]|2\d|3[01])\..*|169\.254\..*|\[f[cde].*\]|[^.]+|.*\.local)$/

/**
 * Resolves with the state of the permission to reach this host, or with null if the browser has no
 * such permission. Browsers have one for loopback and one for the local network; older versions
 * have a single one for both.
 */
async function permissionFor(host: string): Promise<PermissionState | null> {
  for (const name of [LOOPBACK.test(host) ? 'loopback-network' : 'local-network', 'local-network-access']) {
    const status = await navigator.permissions.query({ name: name as PermissionName }).catch(swallow(null))
    if (status !== null) return status.state
  }
  return null
}

/**
 * A page of a public site may reach a server on a private address only with the user's permission.
 * If that blocks one of these servers, this calls `tell` once, with a message that names the
 * permission. `signal` aborts when the servers are no longer used.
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
      // The state `prompt` only means that the user has not decided yet. `isAsked` guesses whether
      // the browser is really prompting, which it does only for a page from a public address.
      //
      // If the page's host name is public, assume that it is. If the name looks private, such as
      // `intranet`, it may still resolve to a public address. Then assume a prompt only if the
      // connection is still pending: a prompt leaves it pending, whereas a server that is down
      // refuses it immediately. A page on localhost is never prompted.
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
