import { Client } from '../src/client/client.ts'
import { nodeClock } from '../src/node/gateway/node-platform.ts'
import { openThreeReplicas } from '../test/fixtures/three-replicas.ts'
import type { Contender } from './contest.ts'
import { measure, prepare } from './workload.ts'

/**
 * Measures what the code itself costs: three real replicas with their servers, and a client of a
 * follower, all in this thread. Messages and packets are encoded, framed and decoded as in the
 * product; disks and links are memory.
 */
export async function openReplicas(): Promise<Contender> {
  const { connect, stop } = await openThreeReplicas()
  const client = Client.connect(connect, { clock: nodeClock, random: Math.random, keptByHost: true })
  await client.connected()
  return {
    name: 'three replicas, 1 thread',
    version: 'in memory',
    async run(workload) {
      await prepare(client, workload.size)
      return await measure(client, workload)
    },
    async stop() {
      await client.close()
      await stop()
    },
  }
}
