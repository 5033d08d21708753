// Signaling servers on PostgreSQL are restarted in turn, behind the nginx of the hosting guide.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { cases } from '../../fixtures/fast-check.ts'
import { device } from '../../unit/node/node-devices.ts'
import { PostgresHost } from './hosts.ts'

/** The time between two restarts. At night it is longer than a session timeout. */
const PAUSE_MS = cases({ ci: 500, nightly: 12_000 })
const RESTARTS = [0, 1, 0, 1]

test('two rolling restarts end no session, and a relayed job runs each item once', async () => {
  const host = new PostgresHost(2)
  onTestFinished(() => host.end())
  await host.start('--first-start')
  const nginx = await host.balancer('hash')
  onTestFinished(() => nginx.end())
  const group = { signaling: [nginx.url], secret: new Uint8Array(32).fill(7) }
  const users = await Promise.all([0, 1, 2, 3, 4, 5].map((n) => device({ ...group, ensemble: `user-${n}` })))
  const [invitation] = await Promise.all(users.map((user) => user.invitation()))
  const helper = await device(invitation as string)
  const keepers = [...users, helper]
  await Promise.all(keepers.map((keeper, n) => keeper.create(`/here-${n}`, null, { mode: 'ephemeral' })))
  const troubles: string[] = []
  for (const keeper of keepers) {
    keeper.addEventListener('state', ({ detail }) => detail.state === 'lost' && troubles.push(detail.reason))
    keeper.addEventListener('notice', ({ detail }) => /: 502/.test(detail.message) && troubles.push(detail.message))
  }

  const inputs: number[] = []
  const runs: number[] = []
  let isRestarting = true
  async function* numbers(): AsyncGenerator<number> {
    while (isRestarting) {
      yield inputs.push(inputs.length + 1)
      await sleep(100)
    }
  }
  const double = async (n: unknown): Promise<number> => {
    runs.push(n as number)
    await sleep(100)
    return 2 * (n as number)
  }
  await helper.queue('math').worker({ double }, { slots: 4 })
  const job = await (users[0] as Keeper).queue('math').map('double', numbers())
  const untilAllWork = async (): Promise<void> => {
    await sleep(PAUSE_MS)
    await Promise.all(keepers.map((keeper, n) => keeper.setData(`/here-${n}`, 'still')))
    const before = runs.length
    await expect.poll(() => runs.length).toBeGreaterThan(before)
  }

  await untilAllWork()
  for (const index of RESTARTS) {
    expect(await host.programs[index]?.stop('SIGTERM')).toBe(0)
    // The devices reconnect while the process is down, so nginx sees it fail.
    await sleep(1000)
    await host.startOne(index)
    await untilAllWork()
    expect(troubles).toEqual([])
  }
  isRestarting = false
  expect(await job.result()).toEqual(inputs.map((n) => 2 * n))
  expect(runs.sort((a, b) => a - b)).toEqual(inputs)
}, 240_000)
