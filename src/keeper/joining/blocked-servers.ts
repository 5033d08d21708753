import { wait } from '../page/clock.ts'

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
  try {
    const { reportPermission } = await import('./private-network.ts')
    await reportPermission(servers, tell, signal)
  } catch {
    // The page goes on trying to connect, and says so. Only this reason is missing.
  }
}
