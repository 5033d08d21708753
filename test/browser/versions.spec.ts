// Members of today's version meet those of the next one. The stories in test/integration/engines
// add frozen and stopped tabs, and other browsers.
import { VERSION } from '../../src/base/build.ts'
import type { Channel, Guest } from '../../src/index.ts'
import { Command } from '../unit/node/command.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, inspect, LONG_SESSION, open, settled } from './in-page.ts'
import { loadNextVersion } from './next-version.ts'
import { test } from './servers.ts'

const secret = new Uint8Array(32).fill(7)
const NEWER_MEMBER = /Another member runs a newer release/
const NEWER_DATA = /The data needs a newer release/

const notices = (page: Page): Promise<string[]> => page.evaluate(() => window.notices ?? [])
const expectNotice = (page: Page, pattern: RegExp): Promise<void> =>
  expect.poll(() => notices(page)).toContainEqual(expect.stringMatching(pattern))
const write = (page: Page, path: string): Promise<string> =>
  page.evaluate(
    (at) =>
      window.keeper.create(at, '', { parents: true }).then(
        () => 'written',
        ({ code }) => code,
      ),
    path,
  )
const close = (page: Page): Promise<void> => page.evaluate(() => window.keeper.close())

async function expectEnded(page: Page): Promise<void> {
  await expect.poll(() => page.evaluate(() => window.keeper.state)).toBe('closed')
  expect(await write(page, '/late')).toBe('UpdateNeeded')
  expect((await notices(page)).filter((one) => one.startsWith('UpdateNeeded'))).toHaveLength(1)
}

async function signalThatKeeps(folder: string): Promise<readonly [url: string, command: Command]> {
  const command = new Command(['signal', '--listen', '127.0.0.1:0', '--keep', folder, '--first-start'])
  return [await command.waitFor(/ws:[^\s,]+/), command]
}

test('a newer tab ends three older ones, and gets their data, their lock and their task', { tag: '@gate' }, async ({
  tabs,
}) => {
  const [newer, ...older] = (await tabs(4)) as [Page, Page, Page, Page]
  for (const page of older) await open(page, 'app', LONG_SESSION)
  const busy = older[((await settled(older)) + 1) % 3] as Page
  expect(await write(busy, '/notes/a')).toBe('written')
  await busy.evaluate(async () => {
    const { keeper } = window
    window.seen = []
    window.kept = keeper.channel('news')
    const hold = await keeper.locks.acquire('printer')
    hold.signal.addEventListener('abort', () => window.seen.push(`released at ${Date.now()}`))
    const queue = keeper.queue('q')
    const task = await queue.add('print', null, { id: 'letter', maxCrashes: 0 })
    task.result().catch(({ code }) => window.seen.push(`result: ${code}`))
    await new Promise((started) => queue.worker({ print: () => new Promise(() => started(null)) }))
  })

  await open(await loadNextVersion(newer), 'app')
  const { lockedAt, result, format } = await newer.evaluate(async () => {
    const { keeper } = window
    const lockedAt = await keeper.locks.request('printer', () => Date.now())
    const queue = keeper.queue('q')
    void queue.worker({ print: () => 'printed' })
    return { lockedAt, result: await queue.handle('print', 'letter').result(), format: (await keeper.inspect()).format }
  })
  expect([result, format, await childrenOf(newer, '/notes')]).toEqual(['printed', VERSION + 1, ['a']])
  for (const page of older) await expectEnded(page)
  const seen = await busy.evaluate(() => window.seen.toSorted())
  expect(seen).toEqual([expect.stringMatching(/^released at/), 'result: UpdateNeeded'])
  expect(Number(seen[0]?.split(' ').at(-1))).toBeLessThanOrEqual(lockedAt)
  expect((await notices(newer)).join()).not.toContain('recover')

  const codes = await busy.evaluate(async () => {
    const { keeper } = window
    const calls: Record<string, () => unknown> = {
      read: () => keeper.getChildren('/'),
      cell: () => keeper.cell('c').set(1),
      lock: () => keeper.locks.request('printer', () => 1),
      add: () => keeper.queue('q').add('print', null),
      connected: () => keeper.connected(),
      inspect: () => keeper.inspect(),
      invitation: () => keeper.invitation(),
      channel: () => (window.kept as Channel).postMessage(1),
      call: () => keeper.services.get('printer'),
    }
    const codeOf = async (call: () => unknown): Promise<unknown> => call()
    const outcomes = Object.entries(calls).map(async ([name, call]) => [
      name,
      await codeOf(call).catch(({ code }) => code),
    ])
    return Object.fromEntries(await Promise.all(outcomes))
  })
  expect(codes).toEqual(Object.fromEntries(Object.keys(codes).map((name) => [name, 'UpdateNeeded'])))
})

test('after a rollback the data opens only in the newer release, and the user can sign out', { tag: '@gate' }, async ({
  tabs,
}) => {
  const [newer, older, second] = (await tabs(3)) as [Page, Page, Page]
  await open(older, 'app')
  await open(second, 'app')
  await write(older, '/notes/a')
  await Promise.all([older, second].map(close))
  await open(await loadNextVersion(newer), 'app')
  await write(newer, '/notes/b')
  await expect(open(older, 'app')).rejects.toThrow(/newer release/)
  expect([await write(newer, '/notes/c'), (await notices(newer)).join()]).toEqual([
    'written',
    expect.not.stringMatching(/Update/),
  ])
  await close(newer)

  // The browser also has a log that the newer release never opened, which must not be shown.
  for (const options of [{}, { offline: true }]) await expect(open(older, 'app', options)).rejects.toThrow(NEWER_DATA)
  await open(newer, 'app')
  expect((await childrenOf(newer, '/notes')).toSorted()).toEqual(['a', 'b', 'c'])
  await close(newer)

  const refusal = await older.evaluate(async () => {
    const { Keeper } = window.tabkeeper
    const error = await Keeper.forget({ ensemble: 'app' }).catch((thrown) => thrown)
    await Keeper.forget({ ensemble: 'app', force: true })
    return `${error.path}: ${error.message}`
  })
  expect(refusal).toMatch(/^force: .*The data needs a newer release/)
  await open(older, 'app')
  expect(await older.evaluate(() => window.keeper.exists('/notes'))).toBeNull()
})

test('with the vote at the server, a newer phone continues, and older devices end even if they are alone', async ({
  browsers,
  servers,
}) => {
  const [url, server] = await signalThatKeeps(servers.folder)
  try {
    const options = { signaling: [url], secret, ...LONG_SESSION }
    const [laptop, phone, tablet] = (await browsers(3)) as [Page, Page, Page]
    await open(laptop, 'app', options)
    await laptop.evaluate(() => window.keeper.invitation())
    await open(tablet, 'app', options)
    await close(tablet)
    await write(laptop, '/notes/a')

    await open(await loadNextVersion(phone), 'app', options)
    await expectEnded(laptop)
    expect([await write(phone, '/notes/b'), await childrenOf(phone, '/notes')]).toEqual(['written', ['a', 'b']])
    await expect(open(tablet, 'app', options)).rejects.toThrow(NEWER_MEMBER)
    await close(phone)
    await expect(open(tablet, 'app', options)).rejects.toThrow(NEWER_DATA)
    await open(await loadNextVersion(tablet), 'app', options)
    expect(await childrenOf(tablet, '/notes')).toEqual(['a', 'b'])
  } finally {
    server.kill('SIGKILL')
    await server.exit
  }
})

test('a call that waits for a file rejects with UpdateNeeded when its page ends', async ({ browsers, servers }) => {
  const [url, server] = await signalThatKeeps(servers.folder)
  try {
    const options = { signaling: [url], secret, ...LONG_SESSION }
    const [laptop, tablet, phone] = (await browsers(3)) as [Page, Page, Page]
    await open(laptop, 'app', options)
    await laptop.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await window.keeper.invitation()
      await queue.worker({ scan: () => new Blob([new Uint8Array(1_000_000)]) })
      await (await queue.add('scan', null, { id: 'letter' })).result()
    })
    await expect.poll(async () => (await inspect(laptop)).voters).not.toContain((await inspect(laptop)).replica)
    await close(laptop)

    await open(tablet, 'app', options)
    await tablet.evaluate(() => {
      window.seen = []
      const task = window.keeper.queue('q').handle('scan', 'letter')
      task.result().catch(({ code }) => window.seen.push(code))
    })
    await open(await loadNextVersion(phone), 'app', options)
    await expect.poll(() => tablet.evaluate(() => window.seen)).toEqual(['UpdateNeeded'])
  } finally {
    server.kill('SIGKILL')
    await server.exit
  }
})

test('an older laptop gives its only vote to the server before it ends for a newer phone', async ({
  browsers,
  servers,
}) => {
  const [url, server] = await signalThatKeeps(servers.folder)
  try {
    const options = { signaling: [url], secret }
    const [laptop, phone] = (await browsers(2)) as [Page, Page]
    await open(laptop, 'app', options)
    await write(laptop, '/notes/a')
    const { replica, voters } = await inspect(laptop)
    expect(voters).toEqual([replica])
    await open(await loadNextVersion(phone), 'app', options)
    await expectEnded(laptop)
    expect([await write(phone, '/notes/b'), await childrenOf(phone, '/notes')]).toEqual(['written', ['a', 'b']])
  } finally {
    server.kill('SIGKILL')
    await server.exit
  }
})

test('a newer page names the older device whose vote it needs, and both continue after the update', async ({
  browsers,
  servers,
}) => {
  const options = { signaling: [await servers.signal()], secret }
  const asLaptop = { ...options, keepVote: true, device: 'the laptop' }
  const [laptop, phone, newcomer] = (await browsers(3)) as [Page, Page, Page]
  await open(laptop, 'app', asLaptop)
  await open(phone, 'app', options)
  await write(laptop, '/notes/a')
  await expect.poll(() => childrenOf(phone, '/tk/devices').catch(() => [])).toHaveLength(1)
  await close(phone)

  // The newcomer has no data, so only the laptop's last signal has the name.
  const opening = [open(await loadNextVersion(newcomer), 'app', options)]
  await expectEnded(laptop)
  await expectNotice(newcomer, /^NoQuorum: .*runs an older release\. Reload the page on the laptop/)
  // The phone never hears the laptop, so only its own log tells it why the vote is missing.
  opening.push(open(await loadNextVersion(phone), 'app', options))
  await expectNotice(phone, /^NoQuorum: .*the vote of the page on the laptop\. Open or reload the page there/)
  const recovery = await laptop.evaluate(() => window.keeper.recover({ force: true }).catch(({ code }) => code))
  expect(recovery).toBe('UpdateNeeded')

  await open(await loadNextVersion(laptop), 'app', asLaptop)
  await Promise.all(opening)
  for (const [at, page] of [laptop, phone, newcomer].entries()) {
    expect(await write(page, `/notes/${at}`)).toBe('written')
    expect((await notices(page)).join()).not.toContain('recover')
  }
  expect((await childrenOf(newcomer, '/notes')).toSorted()).toEqual(['0', '1', '2', 'a'])
})

for (const where of ['votes', 'observes'] as const)
  test(`a newer tab gets the only vote of two older devices, beside the tab that ${where}`, async ({
    browsers,
    servers,
  }) => {
    const options = { signaling: [await servers.signal()], secret }
    const devices = (await browsers(2)) as [Page, Page]
    for (const page of devices) await open(page, 'app', options)
    const leader = await settled(devices, 1)
    await write(devices[0], '/notes/a')
    const beside = devices[where === 'votes' ? leader : 1 - leader] as Page
    const newer = await beside.context().newPage()
    await newer.goto(beside.url())
    await open(await loadNextVersion(newer), 'app', options)
    expect([await write(newer, '/notes/b'), await childrenOf(newer, '/notes')]).toEqual(['written', ['a', 'b']])
    for (const page of devices) await expectEnded(page)
  })

test('a newer page with another secret, or of another ensemble of that name, ends nobody', async ({
  browsers,
  servers,
}) => {
  const signaling = [await servers.signal()]
  const [member, stranger, namesake] = (await browsers(3)) as [Page, Page, Page]
  await open(member, 'app', { signaling, secret })
  await write(member, '/notes/a')
  await open(await loadNextVersion(stranger), 'app', {
    signaling,
    secret: new Uint8Array(32).fill(8),
    create: 'always',
  })
  await open(await loadNextVersion(namesake), 'app', { signaling, secret, create: 'always' })
  await expectNotice(member, /^WrongSecret/)
  await expectNotice(member, /^EnsembleMismatch/)
  expect(await write(member, '/notes/b')).toBe('written')
})

for (const [newer, code] of [
  ['member', 'UpdateNeeded'],
  ['guest', 'Incompatible'],
] as const)
  test(`a guest is refused if the ${newer} is newer, and the member continues`, async ({ browsers, servers }) => {
    const [member, guest] = (await browsers(2)) as [Page, Page]
    await loadNextVersion(newer === 'member' ? member : guest)
    await open(member, 'pool', { signaling: [await servers.signal()], secret })
    const link = await member.evaluate(async () => {
      await window.keeper.queue('q').serveGuests({ check: () => true })
      await window.keeper.queue('q').add('twice', 21, { id: 'answer' })
      return window.keeper.invitation({ role: 'guest', queue: 'q', tasks: ['twice'] })
    })
    const outcome = await guest.evaluate(async (text) => {
      const working = window.tabkeeper.workFor(text, { twice: () => 0 }, { onNotice: () => undefined })
      return working.then(({ ended }: Guest) => ended).catch((error) => `${error.code}: ${error.message}`)
    }, link)
    expect(outcome).toMatch(new RegExp(`^${code}: `))
    const result = await member.evaluate(() => {
      const queue = window.keeper.queue('q')
      void queue.worker({ twice: (n: number) => 2 * n })
      return queue.handle('twice', 'answer').result()
    })
    expect(result).toBe(42)
  })
