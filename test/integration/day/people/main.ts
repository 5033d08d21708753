// `npm run test:people -- [--seed N] [--actions N] [--session-timeout MS] [--wait-limit MS]`
// The ordinary day with four people, each in a Chromium of their own: see ../README.md.
import { createWriteStream, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { SignalServer } from '../../../../src/node/signal/server.ts'
import { freePort, HOST } from '../../../fixtures/free-ports.ts'
import { buildPackage } from '../../../fixtures/prebuilt.ts'
import { within } from '../../engines/trail.ts'
import { checkTotals, inputsOf, summarizeLocks, timeOf, type Violations } from '../checks.ts'
import type { Entry, Totals } from '../page.ts'
import { judge, type Limits } from './checks.ts'
import { Group, type Server } from './group.ts'
import { History } from './history.ts'
import { Person } from './person.ts'
import { plan } from './plan.ts'

const NAMES = ['Ann', 'Bob', 'Cem', 'Dia']
/** How often the day prints its progress and its new violations, in milliseconds. */
const REPORT_EVERY_MS = 10_000
/** A page's last entries may reach localStorage this long after they were made, in milliseconds. */
const STORED_WITHIN_MS = 2000
/**
 * A report skips pages that ended longer ago, because judging delays the server in this process.
 */
const RECENT_MS = 90_000

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    actions: { type: 'string', default: '100' },
    'session-timeout': { type: 'string', default: '10000' },
    'wait-limit': { type: 'string', default: '1000' },
  },
})
for (const [name, value] of Object.entries(values)) {
  if (Number(value) > 0) continue
  console.error(`--${name} takes a positive number.`)
  process.exit(2)
}
const limits: Limits = { sessionTimeout: Number(values['session-timeout']), waitLimit: Number(values['wait-limit']) }
const actions = plan(Number(values.seed), Number(values.actions), limits.sessionTimeout)

await buildPackage()
mkdirSync('out', { recursive: true })
const file = `out/day-people-${values.seed}.log`
const output = createWriteStream(file)
const log = (line: string, at = Date.now()): void => void output.write(`${timeOf(at)} ${line}\n`)
const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-people-'))
const listen = { host: HOST, port: await freePort() }
const keep = join(folder, 'keep')
const notice = (line: string): void => log(`SERVER ${line}`)
let running = await SignalServer.start({ listen, keep, notice, firstStart: true })
const server: Server = {
  stop: () => running.close(),
  async start() {
    running = await SignalServer.start({ listen, keep, notice })
  },
}
const people = await Promise.all(
  NAMES.map((name, n) =>
    Person.start({
      name,
      folder: join(folder, name),
      serverPort: listen.port,
      sessionTimeout: limits.sessionTimeout,
      // The others' calls must succeed even after their sessions have expired.
      competes: n % 2 === 1,
      log,
    }),
  ),
)
const group = new Group(people, server, (line) => log(`USER ${line}`))
const allEntries = (): Entry[] => people.flatMap(({ entries }) => entries)
const began = Date.now()
const printed = new Set<string>()
let judgedUntil = 0

/** Prints the violations that are new. */
function print(found: Violations): void {
  for (const [promise, all] of Object.entries(found)) {
    const cases = all.filter((one) => !printed.has(`${promise}: ${one}`))
    for (const one of cases) {
      printed.add(`${promise}: ${one}`)
      log(`VIOLATION ${promise}: ${one}`)
    }
    if (cases.length > 0) console.log([`  not true: ${promise} (${cases.length})`, ...cases.slice(0, 5)].join('\n    '))
  }
}

/** Judges the time of which everybody's entries have been collected, and prints the progress. */
function report(): void {
  const until = Math.min(...people.map(({ collectedAt }) => collectedAt)) - STORED_WITHIN_MS
  const all = allEntries()
  const recentPages = new Set(all.filter(({ at }) => at > judgedUntil - RECENT_MS).map(({ page }) => page))
  const entries = all.filter(({ page, at }) => at <= until && recentPages.has(page))
  print(judge(new History(entries, group.disturbances), limits, judgedUntil).violations)
  judgedUntil = until
  const seconds = Math.round((Date.now() - began) / 1000)
  const load = loadavg()[0]?.toFixed(1)
  const progress = `${group.done} of ${actions.length} actions in ${seconds} s, ${printed.size} violations, load ${load}`
  log(progress)
  console.log(progress)
}

/**
 * The last page may still be running the tasks of closed ones, and waiting for their sessions to
 * end.
 */
async function checkEvening(last: Person): Promise<Violations> {
  const entries = allEntries()
  const read = `day.totals(${JSON.stringify([...new Set(inputsOf(entries, 'count'))])})`
  for (let tries = 60; ; tries--) {
    const totals = (await last.run(read)) as Totals
    const listed = String(await last.run('board.people()'))
    const found = {
      ...checkTotals(entries, totals),
      'only who is here is listed': listed === last.name ? [] : [listed],
    }
    if (tries === 0 || Object.values(found).flat().length === 0) return found
    await sleep(1000)
  }
}

const reporting = setInterval(report, REPORT_EVERY_MS)
try {
  await within(group.gather())
  await group.play(actions)
  print(await within(checkEvening(await within(group.disperse()))))
} catch (error) {
  print({ 'the day ends': [String(error)] })
}
clearInterval(reporting)
const history = new History(allEntries(), group.disturbances)
const { violations, exemptions } = judge(history, limits)
print(violations)
const seconds = Math.round((Date.now() - began) / 1000)
console.log(`${group.done} actions in ${seconds} s, and ${history.calls.length} calls, with these exemptions:`)
for (const [what, count] of exemptions) console.log(`${String(count).padStart(6)} ${what}`)
for (const line of summarizeLocks(allEntries())) console.log(line)
console.log(printed.size === 0 ? 'passed' : `FAILED with ${printed.size} violations, see \`sort ${file}\``)
await Promise.all(people.map((person) => person.end()))
await running.close()
rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
output.end(() => process.exit(printed.size === 0 ? 0 : 1))
