import { connect } from 'node:net'
import { type CommandHost, healthAt } from '../servers/hosts.ts'

/** More than the 511 connections that Node lets the kernel queue. */
const BACKLOG = 520

/**
 * Makes the process with the most connections look like a machine that is off: it is stopped, so its
 * sockets stay open, and its queue is filled, so no SYN is answered. The result undoes that.
 */
export async function silenceBusiest(host: CommandHost): Promise<() => void> {
  const counts = (await Promise.all(host.urls.map(healthAt))).map(({ connections }) => connections)
  const i = counts.indexOf(Math.max(...counts))
  const port = Number(new URL(host.urls[i] as string).port)
  host.programs[i]?.signal('SIGSTOP')
  const queued = Array.from({ length: BACKLOG }, () => connect(port, '127.0.0.1').on('error', () => undefined))
  return () => {
    for (const socket of queued) socket.destroy()
    host.programs[i]?.signal('SIGCONT')
  }
}
