import { withoutQuery } from '../../signaling/fresh-addresses.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import { wait } from '../page/clock.ts'
import { reportPermission } from './private-network.ts'

/** A page that has no connection after this time asks whether the browser forbids it. */
const SLOW_MS = 1000

export interface Servers {
  readonly status: readonly { readonly url: string; readonly open: boolean; readonly connecting?: boolean }[]
}

/**
 * If the browser keeps this page from one of these servers, this calls `tell`, once, with a message
 * that says what helps. `signal`: the servers are not used any more.
 */
export async function reportBlockedServers(
  servers: Servers,
  tell: (message: string) => void,
  signal: AbortSignal,
): Promise<void> {
  await wait(SLOW_MS)
  if (signal.aborted || servers.status.every(({ open }) => open)) return
  // The page continues to connect, and reports that. Only this reason would be missing.
  await reportPermission(servers, tell, signal).catch(() => undefined)
}

/** Whom a page is linked to, and to whom it is still connecting. */
export interface LinkStatus {
  readonly connecting: readonly unknown[]
  readonly transferred: ReadonlyMap<unknown, unknown>
}

/** The step on the way to other browsers that has not worked. Null: the voters are really away. */
export function failedStep(servers: SignalServers | null, { connecting, transferred }: LinkStatus): string | null {
  const [first] = servers?.status ?? []
  if (servers === null) return null
  if (first === undefined) return 'the function `signaling` has returned no address yet.'
  if (!servers.status.some(({ open }) => open)) {
    const why = first.refused
      ? `refuses this page: ${first.refused}`
      : 'cannot be reached: it is down, or a filter blocks WebSockets'
    return `the signaling server ${withoutQuery(first.url)} ${why}.`
  }
  return transferred.size === 0 && connecting.length > 0
    ? 'a member has answered, but no connection to it has opened yet: a firewall may block UDP.'
    : null
}
