// The examples of released documents that today's documents no longer have. They run with today's
// library, unchanged but for addresses and ports.
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { WebSocketProxy } from '../../src/node/proxy/proxy.ts'
import { CLI } from '../fixtures/prebuilt.ts'
import { exampleOf, untestedExamples } from '../fixtures/releases/examples.ts'
import { Shell } from '../integration/package/shell.ts'
import { run } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, inspect, open } from './in-page.ts'
import { HERE, test } from './servers.ts'

/** What each program prints, and what it prints after a reload if that differs. */
const PROGRAMS: Readonly<Record<string, readonly [first: readonly string[], again?: readonly string[]]>> = {
  '0.1 README.md 4': [['changed /config']],
  '0.1 README.md 5': [
    ['executing /tasks/task-0000000000 print hello'],
    ['executing /tasks/task-0000000001 print hello'],
  ],
  '0.1 README.md 6': [['hello world']],
  '0.1 README.md 7': [['this page leads; its fencing token is 4']],
  '0.1 recipes.md 1': [['1 exclusive']],
  '0.1 recipes.md 2': [['page A', 'nobody']],
  '0.1 recipes.md 3': [['a', '']],
  '0.1 recipes.md 4': [['asked: maintenance', 'true revoked']],
  '0.1 recipes.md 5': [['2', 'true']],
  '0.1 recipes.md 6': [
    ['2', 'dark 0', '1'],
    ['4', 'dark 1', '101'],
  ],
  '0.1 recipes.md 7': [
    ['round 1', 'missing 1'],
    ['round 2', 'missing 0'],
  ],
  '0.1 recipes.md 8': [['dark', 'put', 'put', 'ready']],
  '0.1 recipes.md 9': [['a true']],
  '0.1 recipes.md 10': [['a,b,c']],
  '0.1 recipes.md 11': [['desk null', 'hello']],
  '0.1 tasks.md 1': [['cat is 800 wide']],
  '0.1 tasks.md 2': [['a.o+b.o', 'Timeout', 'waiting: no worker has a handler for test']],
  '0.1 tasks.md 3': [['saved hello']],
  '0.1 tasks.md 4': [['row 0 in attempt 0', 'row 1 in attempt 0', 'row 2 in attempt 1', 'row 3 in attempt 1']],
  '0.1 tasks.md 6': [['the attempt took longer than its timeout', '49']],
  '0.1 tasks.md 7': [
    ['send failed: no such address', '3 done, 1 failed, 0 waiting'],
    ['send failed: no such address', 'send failed: no such address', '6 done, 2 failed, 0 waiting'],
  ],
  '0.1 tasks.md 8': [['tidied the desk', 'report adds report', 'tidy adds tidy']],
  '0.2 README.md 2': [['tile 1 is painted, tile 2 is painted, tile 3 is painted, tile 4 is painted']],
  '0.4 README.md 2': [['tile 1 is painted, tile 2 is painted, tile 3 is painted, tile 4 is painted']],
  '0.4 README.md 3': [['1, 4, 9, 16']],
  '0.6 README.md 1': [['4, 2']],
  '0.7 README.md 1': [['4, 2']],
  '0.8 README.md 1': [['4, 2']],
  '0.8 docs/reference/frameworks.md 1': [['Hello']],
  '0.2 data.md 1': [
    ['dark', '/theme has changed'],
    ['light', '/theme has changed'],
  ],
  '0.2 data.md 2': [['executing /tasks/task-0000000000 print hello'], ['executing /tasks/task-0000000001 print hello']],
  '0.2 recipes.md 8': [['dark', 'put', 'put', 'ready']],
  '0.2 recipes.md 11': [['desk null', 'hello']],
  '0.2 thin-clients.md 1': [['hello']],
  '0.2 thin-clients.md 2': [['/score-N can be read by all, and changed by this page']],
  '0.3 thin-clients.md 1': [['hello']],
  '0.4 jobs.md 3': [['eins zwei']],
}

const tested: string[] = []
/** Returns an example, and records that a test of this file runs it. */
function example(name: string): string {
  tested.push(name)
  return exampleOf(name)
}

const MODULES = ['0.1 tasks.md 5', '0.4 jobs.md 2'].map(example)
/** Fencing tokens vary, and after a reload the earlier page may still be given an attempt. */
const comparable = (line: string): string =>
  line
    .replace(/token is \d+/, 'token is 4')
    .replace('attempt 2', 'attempt 1')
    .replace(/score-\d+/, 'score-N')

for (const [name, [first, again = first]] of Object.entries(PROGRAMS)) {
  // A busy machine may take longer over a burst than half a second.
  const program = example(name).replace('delay: 500', 'delay: 3000')
  test(`the example ${name} prints what it did, also after a reload`, async ({ tabs }) => {
    const [page] = (await tabs(1)) as [Page]
    expect((await run(page, program, MODULES)).map(comparable)).toEqual(first)
    await page.reload()
    await page.waitForFunction(() => window.tabkeeper !== undefined)
    expect((await run(page, program, MODULES)).map(comparable)).toEqual(again)
  })
}

/** Runs a fragment, which takes `Keeper` for granted, and leaves its keeper in `window.keeper`. */
const runFragment = (page: Page, code: string, signal = ''): Promise<string[]> =>
  run(
    page,
    `${code.includes('import { Keeper }') ? '' : 'const { Keeper } = window.tabkeeper\n'}${code}\nwindow.keeper = keeper`
      .replace('wss://signal.example.org', signal)
      .replace('stun.example.org', '127.0.0.1:9'),
  )

for (const name of ['0.1 signaling.md 1', '0.1 turn.md 4', '0.2 signaling.md 1', '0.2 signaling.md 4']) {
  const code = `const secret = 'correct horse battery staple'\n${example(name)}`
  test(`the example ${name} opens one ensemble in two browsers`, async ({ browsers, servers }) => {
    const signal = await servers.signal()
    const pages = (await browsers(2)) as [Page, Page]
    for (const page of pages) {
      await page.route('**/turn-credentials', (route) => route.fulfill({ json: [] }))
      await runFragment(page, code, signal)
      await page.evaluate(() => window.keeper.create('/document', 'text', { ifMissing: true }).then(() => undefined))
    }
    await pages[0].evaluate(() => window.keeper.create('/note').then(() => undefined))
    expect(await childrenOf(pages[1], '/')).toContain('note')
  })
}

const OWN_GROUP = example('0.3 signaling.md 1')
test('the own group of 0.3 opens, and another browser joins by its link', async ({ browsers, servers }) => {
  const signal = await servers.signal()
  const [host, guest] = (await browsers(2)) as [Page, Page]
  const [link = ''] = await runFragment(host, OWN_GROUP, signal)
  await host.evaluate(() => window.keeper.create('/note').then(() => undefined))
  await guest.evaluate((hash) => location.replace(hash), new URL(link).hash)
  await runFragment(guest, OWN_GROUP, signal)
  expect(await childrenOf(guest, '/')).toContain('note')
})

const [SERVES = '', WORKS = ''] = ['0.4 guests.md 1', '0.4 guests.md 2'].map(example)
test('the guest of 0.4 computes a job, and its link is revoked', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  const served = runFragment(member, SERVES, await servers.signal())
  const link = String(await (await member.waitForFunction(() => window.printed?.[0])).jsonValue())
  await guest.evaluate((hash) => history.replaceState(null, '', hash), new URL(link).hash)
  expect(await run(guest, WORKS)).toEqual(['revoked after 3 results'])
  expect(await served).toEqual([link, '12,35,99'])
})

const [INVITE = '', JOIN = ''] = example('0.1 signaling.md 4').split('\n')
const [INVITE_CLIENT = '', JOIN_AS_CLIENT = ''] = example('0.1 thin-clients.md 1').split('\n\n')
const ADD_KEY = example('0.1 thin-clients.md 2')
test('the invitations of 0.1 admit a member, and a client with a key', async ({ browsers, servers }) => {
  const [host, member, client] = (await browsers(3)) as [Page, Page, Page]
  await open(host, 'board', { signaling: [await servers.signal()], secret: 'open sesame' })
  const [link] = await run(host, `${INVITE}\nconsole.log(link)`)
  await runFragment(member, `const link = '${link}'\n${JOIN}`)
  const [clientLink = ''] = await run(host, `${INVITE_CLIENT}\nconsole.log(link)`)
  await client.evaluate((hash) => location.replace(hash), new URL(clientLink).hash)
  await runFragment(client, JOIN_AS_CLIENT)
  await run(client, ADD_KEY)
  expect(await childrenOf(member, '/')).toEqual(expect.arrayContaining(['present', 'scores']))
})

const [RECOVER = '', RECOVER_LATE = ''] = example('0.1 disasters.md 1').split('\n\n')
test('both ways to recover of 0.1 continue with the data', async ({ browsers, crash, servers }) => {
  const signaling = [await servers.signal()]
  const [voter, present, late] = (await browsers(3)) as [Page, Page, Page]
  await open(voter, 'orders', { signaling, secret: null, voters: 1, keepVote: true })
  await voter.evaluate(() => window.keeper.create('/order').then(() => undefined))
  for (const page of [present, late]) await open(page, 'orders', { signaling, secret: null, voters: 1 })
  expect((await inspect(late)).voters).toEqual([(await inspect(voter)).replica])
  await late.reload()
  await late.waitForFunction(() => window.tabkeeper !== undefined)
  await crash(voter)
  await present.waitForFunction(() => window.keeper.state !== 'connected')
  await Promise.all([
    runFragment(present, `${RECOVER}\nwindow.keeper = again`),
    runFragment(late, `${RECOVER_LATE}\nwindow.keeper = late`),
  ])
  for (const page of [present, late]) expect(await childrenOf(page, '/')).toContain('order')
})

const TUTORIAL_WORK = example('0.5 tutorial.md 9')
test("the tutorial's worker of 0.5 runs a task", async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'thumbnails')
  const module = "// worker.ts\nimport { serveTasks } from 'tabkeeper'\nserveTasks({ shrink: (size) => size / 2 })"
  const use = "console.log(await (await keeper.queue('photos').add('shrink', 8)).result())"
  expect(await run(page, TUTORIAL_WORK.replace(/^import .*/m, '') + use, [module])).toEqual(['4'])
})

const EMBEDDINGS = example('0.8 engines.md 2')
test('the jobs of the guide to engines of 0.8 run without batches', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  // test/integration/real-engines runs the guide's module, which has not changed, on a real model.
  const module =
    "// embed.js\nimport { serveTasks } from 'tabkeeper'\nserveTasks({ embed: (data) => ({ dims: [1, 4], data }) })"
  expect(await run(page, EMBEDDINGS, [module])).toEqual(['1 x 4: 1,2,3,4', '1 x 4: 5,2,3,4'])
})

const TUTORIAL_GROUP = example('0.5 tutorial.md 12')
test("the tutorial's group of 0.5 shows its invitation", async ({ tabs, servers }) => {
  const [page] = (await tabs(1)) as [Page]
  const code = TUTORIAL_GROUP.replace('export ', '')
    .replaceAll(')!', ')')
    .replace('import.meta.env.VITE_SIGNAL', JSON.stringify(await servers.signal()))
  await run(page, `document.body.innerHTML = '<p></p>'\n${code}\nawait keeper.close()`)
  await expect(page.locator('a')).toHaveAttribute('href', /#./)
})

const BEHIND_PROXY = example('0.1 node.md 5')
test('the page of 0.1 behind a proxy is a client of its servers', async ({ tabs, servers }) => {
  const gateway = await Gateway.start({ listen: HERE, data: servers.folder })
  const proxy = await WebSocketProxy.start({ listen: HERE, zookeeper: [gateway.address], token: 'a-token' })
  const [page] = (await tabs(1)) as [Page]
  const server = `ws://127.0.0.1:${proxy.address.port}/?token=a-token`
  await runFragment(page, BEHIND_PROXY.replace('wss://app.example.org/zookeeper?token=…', server))
  expect(await childrenOf(page, '/')).toEqual(['zookeeper'])
  await page.close()
  await proxy.close()
  await gateway.close()
})

const source = (path: string): string => new URL(`../../src/node/${path}`, import.meta.url).href
const TSX = import.meta.resolve('tsx')

const ATTACHED = [
  "const httpServer = (await import('node:http')).createServer()\nconst isLoggedIn = () => true",
  "await signal.close()\nconsole.log('closed')",
  /^closed\n$/,
] as const

/** Programs for Node: what they take for granted, what uses them, and what that prints. */
const FOR_NODE = {
  '0.1 node.md 7': ['', '', /^\d+\n$/],
  '0.1 signaling.md 3': ATTACHED,
  '0.2 signaling.md 3': ATTACHED,
  '0.3 signaling.md 3': ATTACHED,
  '0.1 turn.md 3': ['', "console.log(turnServers('secret', 'user')[0].username)", /^\d+:user\n$/],
} as const
for (const [name, [before, after, printed]] of Object.entries(FOR_NODE)) {
  const code = `${before}\n${example(name).replace('tabkeeper/node', source('index.ts'))}\n${after}`
  test(`the example ${name} runs in Node`, ({ servers: { folder } }) => {
    writeFileSync(join(folder, 'example.mjs'), code)
    const options = { cwd: folder, encoding: 'utf8', env: { ...process.env, FORCE_COLOR: '0' } } as const
    expect(execFileSync(process.execPath, ['--import', TSX, 'example.mjs'], options)).toMatch(printed)
  })
}

const COMMANDS = {
  '0.1 node.md 1': /serving ZooKeeper clients/,
  '0.1 node.md 2': /serving ZooKeeper clients/,
  '0.1 node.md 4': /serving pages at/,
  '0.1 signaling.md 2': /introducing pages at/,
  '0.2 node.md 2': /serving ZooKeeper clients/,
  '0.2 signaling.md 2': /introducing pages at/,
  '0.3 signaling.md 2': /introducing pages at/,
}
for (const [name, printed] of Object.entries(COMMANDS)) {
  const lines = example(name)
  test(`the command ${name} starts its server`, async ({ tabs, servers }) => {
    const signal = await servers.signal()
    if (lines.includes('--ensemble shared'))
      await open((await tabs(1))[0] as Page, 'shared', { signaling: [signal], secret: 'open sesame' })
    const bin = join(servers.folder, 'node_modules/.bin')
    mkdirSync(bin, { recursive: true })
    const command = `exec '${[process.execPath, ...CLI].join("' '")}' "$@"`
    writeFileSync(join(bin, 'tabkeeper'), `#!/bin/sh\n${command}\n`, { mode: 0o755 })
    // The project has node-datachannel, and the command is on the path.
    const local = lines
      .replace(/^npm install .*\n|^npx /, '')
      .replace(/--listen \S+/, '--listen 127.0.0.1:0')
      .replace(/wss:\S+/, signal)
      .replace(/zk1\S+/, '127.0.0.1:9')
      .replace('/var/lib/tabkeeper', './data')
    const shell = new Shell(local, servers.folder, { env: { TOKEN: 'a token' } })
    await shell.prints(printed).finally(() => shell.close())
  })
}

// test/integration/servers/released.test.ts runs these.
for (const block of [1, 2, 3, 4]) example(`0.4 hosting.md ${block}`)
example('0.6 hosting.md 3')
example('0.7 hosting.md 4')
// test/integration/package/tutorial.ts runs these.
for (const block of [4, 5, 6, 8, 11]) example(`0.7 tutorial.md ${block}`)
// outbox.spec.ts runs this one.
example('0.6 outbox.md 1')
// offline.spec.ts runs this one.
example('0.6 offline.md 2')
// CI itself runs this one: `npm install && npm test`.
example('0.1 README.md 2')

test('every example of a release runs here, or is still in the documents', () => {
  expect(untestedExamples(tested)).toEqual([])
})
