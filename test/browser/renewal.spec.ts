import type { Keeper } from '../../src/index.ts'
import { RUNS_ALONE } from '../fixtures/alone.ts'
import { expect, test } from './fixtures.ts'
import { NO_GIVING_WAY, openKeeper, type Puppet, Puppets } from './puppets.ts'

declare global {
  interface Window {
    /** What the application shows: the newest value, for each way to follow one. */
    shown: { cache: string; cell: string; watch: string }
    did: string[]
    opened: Keeper[]
    ended: string[]
  }
}

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin)
  await puppets.start()
})
test.afterEach(() => puppets.end())

/** An application that has no code for lost sessions. */
const follow = ({ page }: Puppet) =>
  page.evaluate(async () => {
    const { keeper } = window
    const text = (data: Uint8Array | null | undefined): string => new TextDecoder().decode(data ?? undefined)
    window.shown = { cache: '', cell: '', watch: '' }
    window.did = []
    const cache = await keeper.cache('/doc').ready()
    const ways = [
      async () => {
        for await (const _ of cache.events()) window.shown.cache = text(cache.nodes.get('/doc')?.data)
      },
      async () => {
        for await (const now of keeper.cell<string>('doc').watch()) window.shown.cell = now?.value ?? ''
      },
      async () => {
        for await (const _ of await keeper.watch('/doc')) window.shown.watch = text((await keeper.getData('/doc')).data)
      },
    ]
    for (const way of ways) void way()
    await keeper.membership('room').join(null, { id: 'sleeper' })
    await keeper.queue('jobs').worker({ job: (input: unknown) => void window.did.push(String(input)) })
  })

const say = ({ page }: Puppet, value: string) =>
  page.evaluate(async (text) => {
    await window.keeper.setData('/doc', text)
    await window.keeper.cell<string>('doc').set(text)
  }, value)

test('a page that slept past its session timeout refreshes its data, rejoins its group and resumes work @timed', async () => {
  const [steady, second, sleeper] = [await puppets.open(), await puppets.open(), await puppets.open()]
  for (const tab of [steady, second, sleeper]) await openKeeper(tab, 'sleeps', 10_000, NO_GIVING_WAY)
  await steady.page.evaluate(() => window.keeper.create('/doc'))
  await follow(sleeper)
  await say(steady, 'before')
  const shown = (value: string) => ({ cache: value, cell: value, watch: value })
  await expect.poll(() => sleeper.page.evaluate(() => window.shown)).toEqual(shown('before'))
  process.kill(sleeper.pid, 'SIGSTOP')
  const members = () =>
    steady.page.evaluate(async () => (await window.keeper.membership('room').members()).map(({ id }) => id))
  // A read fails while the other two elect a leader.
  await expect.poll(() => members().catch(String)).toEqual([])
  await say(steady, 'after')
  await steady.page.evaluate(() =>
    window.keeper.queue<{ job: { in: string; out: unknown } }>('jobs').add('job', 'after'),
  )
  process.kill(sleeper.pid, 'SIGCONT')
  const woken = performance.now()
  const all = async () => ({
    shown: await sleeper.page.evaluate(() => window.shown),
    did: await sleeper.page.evaluate(() => window.did),
    members: await members(),
  })
  await expect.poll(all, { intervals: [50] }).toEqual({
    shown: shown('after'),
    did: ['after'],
    members: ['sleeper'],
  })
  const took = performance.now() - woken
  console.log(`woken: current, in its group and at work after ${took.toFixed(0)} ms`)
  console.log((await sleeper.page.evaluate(() => window.told)).join('\n'))
  if (RUNS_ALONE) expect(took).toBeLessThan(6000)
})

test('opening another keeper does not close one that has lost a session @slow', async () => {
  const [steady, second, sleeper] = [await puppets.open(), await puppets.open(), await puppets.open()]
  for (const tab of [steady, second]) await openKeeper(tab, 'reopens', 10_000, NO_GIVING_WAY)
  await sleeper.page.evaluate(async () => {
    window.ended = []
    const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'reopens', sessionTimeout: 2000 })
    window.opened = [keeper]
    keeper.onState(({ state }) => state === 'lost' && window.ended.push(state))
    await keeper.membership('room').join(null, { id: 'me' })
  })
  process.kill(sleeper.pid, 'SIGSTOP')
  const members = () =>
    steady.page.evaluate(async () => (await window.keeper.membership('room').members()).map(({ id }) => id))
  await expect.poll(members).toEqual([])
  process.kill(sleeper.pid, 'SIGCONT')
  await expect.poll(members).toEqual(['me'])
  expect(await sleeper.page.evaluate(() => window.ended)).toContain('lost')
  await sleeper.page.evaluate(async () => {
    window.opened.push(await window.tabkeeper.Keeper.open({ ensemble: 'reopens' }))
  })
  const states = () => sleeper.page.evaluate(() => window.opened.map(({ state }) => state))
  await expect.poll(states).toEqual(['connected', 'connected'])
  await expect.poll(members).toEqual(['me'])
})
