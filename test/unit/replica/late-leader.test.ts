import { expect, onTestFinished, test, vi } from 'vitest'
import { Server } from '../../../src/sessions/server.ts'
import { linkAll, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

/** Three tabs. The first one leads. `hold` keeps it from running for so many milliseconds. */
async function withBusyLeader() {
  const time = new VirtualTime()
  const platform = time.platform()
  const waiting: (() => void)[] = []
  let isBusy = false
  const busy = {
    ...platform,
    soon: (turn: () => void) => platform.soon(() => void (isBusy ? waiting.push(turn) : turn())),
    every: (pause: number, tick: () => void) => platform.every(pause, () => void (isBusy || tick())),
  }
  const tabs = [1, 2, 3].map((id) => new Tab(time, id, { platform: id === 1 ? busy : platform }))
  await linkAll(tabs)
  await time.advance(5000)
  const [leader, other] = tabs as [Tab, Tab]
  expect(leader.replica.peer.role.kind).toBe('leading')
  const hold = async (ms: number): Promise<void> => {
    isBusy = true
    await time.advance(ms)
  }
  const release = (): void => {
    isBusy = false
    for (const turn of waiting.splice(0)) turn()
  }
  return { time, leader, other, hold, release }
}

test('a leader that was busy for a while keeps leading, and its clients keep their connections', async () => {
  const { time, leader, hold, release } = await withBusyLeader()
  const client = leader.client()
  await during(time, client.create('/here', null, { mode: 'ephemeral' }))
  const states: string[] = []
  client.onState(({ state }) => states.push(state))
  const epoch = leader.replica.peer.currentEpoch
  for (let times = 0; times < 20; times++) {
    await hold(1300)
    release()
    await time.advance(300)
  }
  await during(time, client.create('/after'))
  expect([states, leader.replica.peer.role.kind, leader.replica.peer.currentEpoch]).toEqual([[], 'leading', epoch])
  const { marks } = await leader.replica.inspect()
  expect([marks['late-leader'], marks['lead-resumed']]).toEqual([20, 20])
})

test('a leader that slept serves no stale reads, even before it knows of its successor', async () => {
  const { time, leader, other, hold, release } = await withBusyLeader()
  const client = leader.client()
  await during(time, client.create('/value', 'old'))
  await hold(5000)
  await during(time, other.client().setData('/value', 'new'))
  const read = client.getData('/value')
  await time.advance(50)
  release()
  const { data } = await during(time, read)
  expect(new TextDecoder().decode(data ?? undefined)).toBe('new')
})

test('a leader that slept and was replaced reports each closed connection to its state machine', async () => {
  const { time, leader, hold, release } = await withBusyLeader()
  const client = leader.client()
  await during(time, client.create('/value'))
  const closed = vi.spyOn(Server.prototype, 'connectionClosed')
  onTestFinished(() => closed.mockRestore())
  await hold(5000)
  // The leader holds this read back until it knows whether it still leads.
  const read = client.getData('/value')
  await time.advance(50)
  release()
  await during(time, read)
  expect(closed.mock.calls).toContainEqual([1])
})
