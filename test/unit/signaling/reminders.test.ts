import { expect, test } from 'vitest'
import { GRANT_TERMS } from '../../../src/server/bootstrap.ts'
import { parseSignalMessage } from '../../../src/server/messages.ts'
import type { ServerSocket } from '../../../src/signaling/server-connection.ts'
import { SignalServers } from '../../../src/signaling/signal-servers.ts'

const DAY = 24 * 3600 * 1000

/** A server that is always there, in virtual time. */
function server() {
  let now = 0
  const timers = new Set<{ readonly at: number; readonly then: () => void }>()
  let reportedAt = Number.NEGATIVE_INFINITY
  const after = (ms: number, then: () => void) => {
    const timer = { at: now + ms, then }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const connect = (): ServerSocket => {
    const socket = {
      binaryType: 'blob',
      readyState: 0,
      onopen: null as ((event: never) => void) | null,
      onmessage: null as ((event: never) => void) | null,
      onclose: null,
      close: () => undefined,
      send: (text: string) => {
        const word = parseSignalMessage(text)
        const answer = (said: object) => after(1, () => socket.onmessage?.({ data: JSON.stringify(said) } as never))
        if (word?.type === 'ping') answer({ type: 'pong' })
        if (word?.type === 'founded') reportedAt = now
      },
    }
    after(1, () => {
      socket.readyState = 1
      socket.onopen?.({} as never)
    })
    return socket
  }
  const pass = (ms: number): void => {
    for (const end = now + ms; ;) {
      const [next] = [...timers].sort((a, b) => a.at - b.at)
      if (next === undefined || next.at > end) {
        now = end
        return
      }
      timers.delete(next)
      now = next.at
      next.then()
    }
  }
  const silence = () => now - reportedAt
  return { servers: new SignalServers(['ws://x'], { connect, after, random: () => 0.5 }), pass, silence, timers }
}

test('an ensemble is not created again after its page was open for longer than a server remembers', () => {
  const { servers, pass, silence, timers } = server()
  servers.report('t', 'e'.repeat(32))
  pass(8 * DAY)
  servers.end()
  expect(timers.size).toBe(0)
  pass(DAY)
  expect(silence()).toBeLessThan(GRANT_TERMS.keep)
})

test('an ensemble that is reported after its page was left causes no reminders', () => {
  const { servers, timers } = server()
  servers.end()
  const left = timers.size
  servers.report('t', 'e'.repeat(32))
  expect(timers.size).toBe(left)
})
