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

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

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

test('a program that opens another keeper after a loss, and leaves the old one open, has one member and one worker @slow', async () => {
  const [steady, second, sleeper] = [await puppets.open(), await puppets.open(), await puppets.open()]
  for (const tab of [steady, second]) await openKeeper(tab, 'reopens', 10_000, NO_GIVING_WAY)
  await sleeper.page.evaluate(async () => {
    window.opened = []
    window.ended = []
    const begin = async (): Promise<void> => {
      const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'reopens', sessionTimeout: 2000 })
      window.opened.push(keeper)
      // By then the old keeper has a new session.
      keeper.addEventListener('state', ({ detail }) => {
        if (detail.state === 'lost') setTimeout(begin, 3000)
      })
      await keeper.membership('room').join(null, { id: 'me' })
      const worker = await keeper.queue('jobs').worker({ job: () => undefined })
      worker.ended.catch(({ code }: { code: string }) => window.ended.push(code))
    }
    await begin()
  })
  process.kill(sleeper.pid, 'SIGSTOP')
  await pause(6000)
  process.kill(sleeper.pid, 'SIGCONT')
  const found = async () => ({
    states: await sleeper.page.evaluate(() => window.opened.map(({ state }) => state)),
    ended: await sleeper.page.evaluate(() => window.ended),
    ...(await steady.page.evaluate(async () => {
      const members = await window.keeper.membership('room').members()
      return { members: members.map(({ id }) => id), workers: (await window.keeper.queue('jobs').stats()).workers }
    })),
  })
  const one = { states: ['closed', 'connected'], ended: ['Closed'], members: ['me'], workers: 1 }
  await expect.poll(found).toEqual(one)
  await pause(4000)
  expect(await found()).toEqual(one)
})
