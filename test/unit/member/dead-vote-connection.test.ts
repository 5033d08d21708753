import { expect, test } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { witnessId } from '../../../src/base/witness-id.ts'
import type { LogActivity } from '../../../src/member/server-log/log-channel.ts'
import { LogReplicator, type LogReplicatorParts, type PageVoter } from '../../../src/member/server-log/replicator.ts'
import type { ServerSocket } from '../../../src/signaling/server-connection.ts'
import { SignalServers } from '../../../src/signaling/signal-servers.ts'

const ENSEMBLE = 'e'.repeat(32) as EnsembleId
const TICK_MS = 250

/** A leader that votes over a connection whose answers the test controls, on a virtual clock. */
async function votingLeader() {
  let now = 0
  let signaling!: ServerSocket
  const connect = (): ServerSocket => {
    const handlers = { onopen: null, onmessage: null, onclose: null }
    signaling = { ...handlers, readyState: 1, binaryType: '', send: () => undefined, close: () => undefined }
    return signaling
  }
  const servers = new SignalServers(['wss://one/'], { connect, after: () => () => {}, random: () => 0, now: () => now })
  const greet = (): void => {
    signaling.onopen?.(undefined as never)
    signaling.onmessage?.({ data: '{"type":"pong","keeps":true}' } as never)
  }
  greet()
  let connection!: { readonly over: AbortSignal; readonly activity: LogActivity }
  let isVoting = false
  const parts = {
    servers,
    ensemble: ENSEMBLE,
    replica: { vote: { reached: () => undefined, runWitness: async () => true }, setQuota: async () => undefined },
    now: () => now,
    code: async () => ({
      openLog: async (_: unknown, __: string, over: AbortSignal, activity: LogActivity) => {
        connection = { over, activity }
        return { summary: { quota: 1e9 } }
      },
      writeLog: async (_: unknown, { vote }: { readonly vote: PageVoter }) => {
        isVoting = await vote.runWitness('{}', 0)
        await new Promise(() => undefined)
      },
    }),
  }
  const replicator = new LogReplicator(parts as unknown as LogReplicatorParts)
  replicator.changed({ role: 'leading', serving: true, electorate: [witnessId(ENSEMBLE, 1)] })
  replicator.ticked(() => false)
  await expect.poll(() => isVoting).toBe(true)
  return {
    /** Sends a request that gets no answer. */
    ask(): void {
      connection.activity.waitsSince = now
    },
    /** Does what the page does on the event `online`. */
    comeOnline(): void {
      servers.reconnect()
      greet()
    },
    /** Lets this many milliseconds pass, and returns whether the connection is still open. */
    isOpenAfter(ms: number): boolean {
      for (const end = now + ms; now < end; replicator.ticked(() => false)) now += TICK_MS
      return !connection.over.aborted
    },
  }
}

test('a leader that is online again gives up a connection to the vote that has died meanwhile', async () => {
  const leader = await votingLeader()
  leader.ask()
  expect(leader.isOpenAfter(500)).toBe(true)
  leader.comeOnline()
  expect(leader.isOpenAfter(750)).toBe(false)
})

test('it does so too if its first request follows the outage', async () => {
  const leader = await votingLeader()
  expect(leader.isOpenAfter(500)).toBe(true)
  leader.comeOnline()
  expect(leader.isOpenAfter(250)).toBe(true)
  leader.ask()
  expect([leader.isOpenAfter(1000), leader.isOpenAfter(250)]).toEqual([true, false])
})

test('a connection that has survived the outage may stall for as long as any other', async () => {
  const leader = await votingLeader()
  expect(leader.isOpenAfter(500)).toBe(true)
  leader.comeOnline()
  expect(leader.isOpenAfter(2000)).toBe(true)
  leader.ask()
  expect([leader.isOpenAfter(5000), leader.isOpenAfter(250)]).toEqual([true, false])
})

test('without an outage, a leader waits for retransmissions', async () => {
  const leader = await votingLeader()
  leader.ask()
  expect([leader.isOpenAfter(5000), leader.isOpenAfter(250)]).toEqual([true, false])
})
