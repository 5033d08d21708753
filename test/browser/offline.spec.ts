import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'
import { AWAKE, type Puppet, Puppets } from './puppets.ts'
import { LogServer } from './server-vote.ts'

const [OPEN, FORWARD] = blocksOf('test/browser/offline.spec.ts', 'docs/reference/offline.md', 2) as [string, string]

let server: LogServer
test.beforeEach(async () => {
  server = new LogServer()
  await server.start('--first-start')
})
test.afterEach(async ({ browser, complaints }) => {
  for (const context of browser.contexts()) for (const page of context.pages()) await page.close()
  await server.end()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection')))
})

/** Runs the guide's first program, which prints the tasks. */
const openGroup = (page: Page): Promise<string[]> =>
  run(page, `${OPEN.replace('wss://signal.example.org', server.url)}\nwindow.keeper = keeper`)

async function reload(page: Page): Promise<void> {
  await page.reload()
  await page.waitForFunction(() => window.tabkeeper !== undefined)
}

/** Invites a device, and waits until the server has the vote. */
async function invite(page: Page): Promise<string> {
  const link = await page.evaluate(() => window.keeper.invitation())
  await expect
    .poll(() =>
      page.evaluate(() =>
        window.keeper.inspect().then(({ voters, replica, joint }) => joint || voters.includes(replica)),
      ),
    )
    .toBe(false)
  // A write records that the earlier ones are committed.
  await run(page, "await keeper.create('/invited')")
  return link
}

const READ = `
  const queue = keeper.queue('work')
  console.log(keeper.state, (await keeper.cell('title').get()).value)
  console.log(await (await queue.handle('wrap', 'file').result()).text())
  const [job] = await queue.jobs()
  console.log((await job.report()).done, await Promise.all((await job.result()).map((blob) => blob.text())))`

test('a device opens without its server, reads in two tabs, and catches up', async ({ tabs }) => {
  const [first, second] = (await tabs(2)) as [Page, Page]
  await openGroup(first)
  await run(
    first,
    `const queue = keeper.queue('work')
    await queue.worker({ wrap: (text) => new Blob([text]) })
    await (await queue.add('wrap', 'text', { id: 'file' })).result()
    await (await queue.map('wrap', ['a', 'b'])).result()
    await keeper.queue('notes').add('save', new Blob(['attachment']), { id: 'note' })
    await keeper.queue('notes').add('publish', null, { delay: 3_600_000 })
    await keeper.cell('title').set('old')
    await keeper.addAuth('digest', 'user:word')
    await keeper.create('/own', 'x', { acl: [{ scheme: 'auth', id: '', permissions: ['read'] }] })`,
  )
  await invite(first)
  await server.kill()
  await reload(first)
  // The second tab has never had a replica.
  for (const page of [first, second]) {
    expect(await openGroup(page)).toEqual(['save waiting', 'publish delayed'])
    expect(await run(page, READ)).toEqual(['connecting old', 'text', '2 a,b'])
  }
  const seen = await second.evaluateHandle(() => {
    const all: unknown[] = []
    window.keeper.channel('room').onjoin = () => all.push('join')
    const follow = async (): Promise<void> => {
      for await (const now of window.keeper.cell('title').watch()) all.push(now?.value)
    }
    void follow()
    return all
  })
  const refused = await run(
    second,
    `const queue = keeper.queue('notes')
    console.log(await (await queue.handle('save', 'note').input()).text())
    const calls = [keeper.getData('/own'), queue.add('late', 1), queue.add('late', new Blob(['x'])), queue.map('late', [1])]
    for (const { reason } of await Promise.allSettled(calls)) console.log(reason?.code, reason?.message)`,
  )
  const namesServer = expect.stringMatching(/^SessionExpired (?!.*\/tk\/).*signaling server \S*127\.0\.0\.1:\d+/)
  expect(refused).toEqual(['attachment', ...Array(4).fill(namesServer)])
  expect(await first.evaluate(() => window.keeper.notices.map(({ code }) => code))).toContain('NoQuorum')

  await server.start()
  await run(first, "await keeper.connected(); await keeper.cell('title').set('new'); keeper.channel('room')")
  await expect.poll(async () => (await seen.jsonValue()).sort()).toEqual(['join', 'new', 'old'])
  await reload(first)
  expect(await openGroup(first)).toEqual(['save waiting', 'publish delayed'])
})

test('new tabs read the newest log beside a frozen tab, and after that tab has closed', async ({ server: site }) => {
  const puppets = new Puppets(site.origin, AWAKE)
  await puppets.start()
  const open = async (): Promise<Puppet> => {
    const tab = await puppets.open()
    await tab.page.evaluate(async (url) => {
      const options = { name: 'notes', signaling: [url], onInvitation: () => false, offline: true }
      window.keeper = await window.tabkeeper.Keeper.openGroup(options)
    }, server.url)
    return tab
  }
  const write = ({ page }: Puppet, day: string) =>
    page.evaluate(async (text) => {
      await window.keeper.connected()
      await window.keeper.cell('note').set(text)
      // A write records that the earlier ones are committed.
      await window.keeper.cell('later').set(text)
    }, day)
  const read = ({ page }: Puppet) => page.evaluate(async () => (await window.keeper.cell('note').get())?.value)
  try {
    const first = await open()
    await first.page.evaluate(() => window.keeper.connected().then(() => window.keeper.invitation()))
    const hasVote = () =>
      first.page.evaluate(() => window.keeper.inspect().then((now) => now.joint || now.voters.includes(now.replica)))
    await expect.poll(hasVote).toBe(false)
    const monday = await open()
    await write(monday, 'Monday')
    await monday.page.evaluate(() => window.keeper.close())
    await write(first, 'Friday')
    await server.kill()
    await first.freezeSilently()
    // One tab gets Monday's log, and the other one an empty log.
    const tabs = [await open(), await open()]
    for (const tab of tabs) expect(await read(tab)).toBe('Friday')
    await first.page.close()
    for (const tab of tabs) expect(await read(tab)).toBe('Friday')
  } finally {
    await puppets.end()
  }
})

test('the recipe forwards offline writes in order, and once although the page ends in between', async ({
  browsers,
}) => {
  const [phone, laptop] = (await browsers(2)) as [Page, Page]
  await openGroup(phone)
  await run(
    laptop,
    `window.keeper = await tabkeeper.Keeper.join('${await invite(phone)}')
    window.saved = []
    await keeper.queue('notes').configure({ keep: 0 })`,
  )
  await server.kill()
  await reload(phone)
  await openGroup(phone)
  const neverCompletes = FORWARD.replace('TWO_WEEKS } })', '$&\nawait new Promise(() => {})')
  await run(phone, `${neverCompletes}\nawait outbox.add('save', new Blob(['a file']), options)`)
  await server.start()
  await expect
    .poll(() =>
      run(laptop, "console.log(keeper.state, (await keeper.queue('notes').tasks().next()).done)").catch(String),
    )
    .toEqual(['connected false'])
  // Retention deletes the later task `marker`, so it would have deleted the first one too.
  await run(
    laptop,
    `const save = async (note) => void saved.push(note instanceof Blob ? await note.text() : note.text)
    await keeper.queue('notes').worker({ save })
    await keeper.queue('notes').add('save', { text: 'marker' }, { id: 'marker' })`,
  )
  const marker = "console.log(await keeper.queue('notes').handle('save', 'marker').state().catch(({ code }) => code))"
  await expect.poll(() => run(laptop, marker)).toEqual(['NoNode'])
  await reload(phone)
  await openGroup(phone)
  await run(phone, `${FORWARD.replace('written on the train', 'last')}\nawait outbox.drained()`)
  await expect.poll(() => laptop.evaluate('saved')).toEqual(['written on the train', 'marker', 'a file', 'last'])
})

test('a removed device opens its data once, and then gets WrongSecret @slow', async ({ browsers }) => {
  const [owner, removed] = (await browsers(2)) as [Page, Page]
  await openGroup(owner)
  const join = `window.keeper = await tabkeeper.Keeper.join('${await invite(owner)}', { offline: true })`
  await run(removed, `${join}\nawait keeper.create('/joined')\nawait keeper.close()`)
  const change = "console.log((await keeper.changeSecret({ secret: 'another secret of enough length' })).state)"
  expect(await run(owner, change)).toEqual(['connected'])
  // The server's answer may come before or after the keeper opens.
  const outcome = `try { ${join}; console.log('opened') } catch ({ code }) { console.log(code) }`
  await run(removed, outcome)
  await removed.waitForFunction(() => window.keeper.state === 'closed')
  await reload(removed)
  expect(await run(removed, outcome)).toEqual(['WrongSecret'])
})
