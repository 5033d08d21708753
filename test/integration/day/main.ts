// `npm run test:day -- [--seeds A-B] [--actions N] [--vote tabs,server] [--engine firefox|webkit]
// [--no-webrtc] [--session-timeout MS] [--stop] [--idle SHARE] [--lib FOLDER]`
// A black-box test of everyday browsing, in which every error is a failure: see README.md.
//
// Browsers impose these limits, which docs/reference/tabs.md lists too:
// - Only Chromium freezes pages with an event. In the other engines, hidden tabs keep running here.
// - With `--stop`, hidden tabs are stopped without an event. The visible one then waits for a tab
//   that was stopped inside a transaction or while it opened a log, and says so in a notice.
// - Firefox keeps no page with a Web Lock in its back/forward cache, so Back reloads.
// - Firefox and WebKit abort imports when a navigation begins, so a page counts as left from then.
// - WebKit's workers need the main thread, and so does a page's connection to a signaling server.
//   There, a blocked page counts as stopped. In WebKit, hidden tabs that need its vote wait for it,
//   and may lose their holds and sessions.
// - A blocked page cannot accept new links, so the user opens or reloads no tab during a block.
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { chromiumArgs, findWholeChromium } from '../../browser/chromium.ts'
import { AWAKE } from '../../browser/puppets.ts'
import { buildPackage } from '../../fixtures/prebuilt.ts'
import type { Browser } from '../engines/browser.ts'
import { ENGINES, launch } from '../engines/engines.ts'
import { within } from '../engines/trail.ts'
import {
  checkPages,
  checkPagesSoFar,
  checkRates,
  checkTotals,
  countExemptions,
  inputsOf,
  type Rules,
  summarize,
  summarizeFirstWrites,
  summarizeLocks,
  summarizeStops,
  timeOf,
  type Violations,
} from './checks.ts'
import type { Totals } from './page.ts'
import { serveSite } from './site.ts'
import { User } from './user.ts'

const ANDROID =
  'Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/150.0.0.0 Mobile Safari/537.36'

/** The day prints its progress after this many actions. */
const PROGRESS_EVERY = 20

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    actions: { type: 'string', default: '100' },
    vote: { type: 'string', default: 'tabs,server' },
    engine: { type: 'string', default: 'chromium' },
    'no-webrtc': { type: 'boolean', default: false },
    'session-timeout': { type: 'string', default: '10000' },
    stop: { type: 'boolean', default: false },
    idle: { type: 'string', default: '0.15' },
    lib: { type: 'string' },
  },
})
const [from = Number.NaN, to = from] = values.seeds.split('-').map(Number)
const actions = Number(values.actions)
const sessionTimeout = Number(values['session-timeout'])
const idleShare = Number(values.idle)
const lib = values.lib && resolve(values.lib)
const votes = values.vote.split(',')
const engine = ENGINES.find(({ name }) => values.engine !== 'chromium' && name.toLowerCase().startsWith(values.engine))

function refuse(problem: string): never {
  console.error(problem)
  process.exit(2)
}
if (!(from <= to)) refuse('--seeds takes a number or a range such as 1-10.')
if (!(actions > 0 && sessionTimeout > 0)) refuse('--actions and --session-timeout take positive numbers.')
if (!votes.every((vote) => vote === 'tabs' || vote === 'server')) refuse('--vote takes some of tabs,server.')
if (!['chromium', 'firefox', 'webkit'].includes(values.engine)) refuse('--engine takes chromium, firefox or webkit.')
if (values.stop && values.engine === 'firefox') refuse('--stop needs Chromium or WebKit.')
if (!(idleShare >= 0 && idleShare <= 1)) refuse('--idle takes a share from 0 to 1.')
if (lib !== undefined && !existsSync(join(lib, 'index.js'))) refuse('--lib takes the lib folder of a built package.')
const lacks = engine?.lacks()
if (lacks) refuse(lacks)

/**
 * With odd seeds or `--stop`, Chromium poses as a phone, where the library stores its log
 * differently.
 */
async function startChromium(userDataDir: string, seed: number): Promise<Browser> {
  const { executablePath } = await findWholeChromium()
  const args = [...chromiumArgs(), ...(seed % 2 === 1 || values.stop ? [`--user-agent=${ANDROID}`] : [])]
  return launch({ executablePath, userDataDir, args, ignoreDefaultArgs: [...AWAKE] })
}

/** Takes the actions, and prints the progress and each violation as soon as it is certain. */
async function act(user: User, rules: Rules): Promise<void> {
  const began = Date.now()
  const printed = new Set<string>()
  for (let n = 1; n <= actions; n++) {
    await within(user.act())
    for (const [promise, found] of Object.entries(checkPagesSoFar([...user.entries.values()], rules)))
      for (const line of found.filter((one) => !printed.has(one))) {
        printed.add(line)
        console.log(`  action ${n}, not true: ${promise}: ${line}`)
      }
    if (n % PROGRESS_EVERY !== 0 && n !== actions) continue
    const seconds = ((Date.now() - began) / 1000 / n).toFixed(1)
    console.log(`  ${n} of ${actions} actions, ${seconds} s each, ${printed.size} violations`)
  }
}

async function play(user: User, vote: string, rules: Rules): Promise<Violations> {
  await within(user.open())
  await within(user.run(vote === 'server' ? 'day.giveVoteToServer()' : 'day.use()'))
  await act(user, rules)
  await within(user.tidyUp())
  await within(user.run('day.finish()'))
  await within(user.collect())
  const entries = [...user.entries.values()]
  const read = `day.totals(${JSON.stringify([...new Set(inputsOf(entries, 'count'))])})`
  // The last page may still be running the tasks of closed ones.
  for (let tries = 60; ; tries--) {
    const violations = checkTotals(entries, (await within(user.run(read))) as Totals)
    if (tries === 0 || Object.values(violations).flat().length === 0) return violations
    await sleep(1000)
  }
}

/** Plays one day in a new profile, prints its report, and resolves with whether it has passed. */
async function runDay(seed: number, vote: string): Promise<boolean> {
  const file = `out/day-${values.engine}-${vote}-${seed}${values.stop ? '-stop' : ''}.log`
  writeFileSync(file, '')
  const log = (line: string, at = Date.now()): void => appendFileSync(file, `${timeOf(at)} ${line}\n`)
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-day-'))
  const listen = { host: '127.0.0.1', port: 0 }
  const server =
    vote === 'server' ? await SignalServer.start({ listen, keep: join(folder, 'keep'), firstStart: true }) : null
  const group = server && { signaling: [`ws://127.0.0.1:${server.address.port}`] }
  const site = await serveSite(join(folder, 'site'), {
    hasWebRtc: !values['no-webrtc'],
    lib,
    options: { ensemble: 'day', sessionTimeout, ...group },
    linksNeedMainThread: server !== null || values.engine === 'webkit',
  })
  const profile = join(folder, 'profile')
  mkdirSync(profile)
  const browser = await (engine?.start(profile) ?? startChromium(profile, seed))
  browser.onlog = log
  try {
    const habits = {
      hiddenTabs: values.stop ? 'stopped' : 'frozen',
      sessionTimeout,
      idleShare,
    } as const
    const rules = {
      sessionTimeout,
      stopsTabs: values.stop,
      blocksVoters: values.engine === 'webkit' && vote === 'tabs',
    }
    const user = new User(browser, site.url, seed, habits, (line) => log(`USER ${line}`))
    const ending = await play(user, vote, rules).catch((error): Violations => ({ 'the day ends': [String(error)] }))
    await within(user.collect()).catch((error) => log(`The last entries are missing: ${error}`))
    const entries = [...user.entries.values()].sort((a, b) => a.at - b.at)
    for (const { at, page, ...rest } of entries) log(`${page} ${JSON.stringify(rest)}`, at)
    const violations = { ...checkPages(entries, rules), ...checkRates(entries, rules, user.switches), ...ending }
    const broken = Object.entries(violations).filter(([, found]) => found.length > 0)
    console.log(`seed ${seed}, vote at the ${vote}: ${broken.length === 0 ? 'passed' : `FAILED, see \`sort ${file}\``}`)
    const stops = values.stop
      ? [...summarizeStops(entries, user.switches), ...summarizeFirstWrites(entries, user.idleEnds)]
      : []
    const excused = countExemptions(entries, rules).map(([name, count]) => `excused: ${count} ${name}`)
    for (const line of [...summarize(entries), ...summarizeLocks(entries), ...stops, ...excused])
      console.log(`  ${line}`)
    for (const [promise, found] of broken)
      console.log([`  not true: ${promise} (${found.length})`, ...found.slice(0, 5)].join('\n    '))
    return broken.length === 0
  } finally {
    await browser.kill()
    await site.close()
    await server?.close()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

if (lib === undefined) await buildPackage()
mkdirSync('out', { recursive: true })
const results: boolean[] = []
for (let seed = from; seed <= to; seed++) for (const vote of votes) results.push(await runDay(seed, vote))
const failed = results.filter((hasPassed) => !hasPassed).length
console.log(`${results.length - failed} passed, ${failed} failed`)
process.exit(failed > 0 ? 1 : 0)
