// Diagnoses why a page cannot reach a server or other browsers, for the messages of notices.

import { swallow } from '../../base/debug.ts'
import { wait } from '../../base/wait.ts'
import { hasWebRtc, NO_WEBRTC } from '../../mesh/connection.ts'
import { withoutQuery } from '../../signaling/fresh-addresses.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import { reportPermission } from './private-network.ts'

/**
 * How long to wait for a connection before checking whether the browser blocks it, in milliseconds.
 */
const SLOW_MS = 1000

export interface Servers {
  readonly status: readonly { readonly url: string; readonly open: boolean; readonly connecting?: boolean }[]
}

/**
 * If a browser permission blocks one of these servers, calls `tell` once with a message that names
 * the remedy. `signal` aborts when the servers are no longer used.
 */
export async function reportBlockedServers(
  servers: Servers,
  tell: (message: string) => void,
  signal: AbortSignal,
): Promise<void> {
  await wait(SLOW_MS)
  if (signal.aborted || servers.status.every(({ open }) => open)) return
  // If this check fails, the page still keeps trying to connect. Its notices then merely lack this
  // explanation.
  await reportPermission(servers, tell, signal).catch(swallow())
}

/** The peers that a page is still connecting to, and the number of its links, open or not. */
export interface LinkStatus {
  readonly connecting: readonly unknown[]
  readonly linkCount: number
}

/**
 * For a page that reaches no quorum: describes which step of connecting to other browsers has
 * failed, signaling or WebRTC. Returns null if neither has failed, which means that the voters
 * really are offline.
 */
export function failedStep(servers: SignalServers | null, { connecting, linkCount }: LinkStatus): string | null {
  const unreachable = whyUnreachable(servers)
  if (servers === null || unreachable !== null) return unreachable
  return linkCount === 0 && connecting.length > 0
    ? `a member has answered, but no connection to it has opened yet: ${hasWebRtc() ? 'a firewall may block UDP' : NO_WEBRTC}.`
    : null
}

/** Returns why none of these signaling servers is connected, or null if one is. */
export function whyUnreachable(servers: SignalServers | null): string | null {
  if (servers === null || servers.status.some(({ open }) => open)) return null
  const [first] = servers.status
  if (first === undefined) return 'the function `signaling` has returned no address yet.'
  const why = first.refused
    ? `refuses this page: ${first.refused}`
    : 'cannot be reached: it is down, or a filter blocks WebSockets'
  return `the signaling server ${withoutQuery(first.url)} ${why}.`
}
