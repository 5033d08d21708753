// `npm run bench -- idle [SCENE...] [--settle SECONDS] [--sample SECONDS]`
// Measures what pages cost that only have a keeper open, compared with as many empty pages.
//
// In each scene, the empty pages, today's build and the one in BASELINE get browsers of their own.
// All are sampled at the same time, so that the machine's load affects them alike. They are whole
// Chromiums, which hide and throttle all tabs but the last. By default, sampling begins after 70 s,
// because a replica opens its journal after a minute, and lasts 30 s.
//
// CPU time and wake-ups are summed over the threads of all processes, from Linux's /proc. A wake-up
// is a voluntary context switch. A thread that ends during the sample is not counted, and neither
// is the signaling server. For two devices, the figures are the sum of both browsers.
//
// A cheap keeper must still work. The bench fails if a page has lost its connection, its session or
// a hold during the sample, or cannot write afterwards.
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { SignalServer } from '../src/node/signal/server.ts'
import { chromiumArgs, findWholeChromium } from '../test/browser/chromium.ts'
import { AWAKE } from '../test/browser/puppets.ts'
import type { Browser, Tab } from '../test/integration/engines/browser.ts'
import { launch } from '../test/integration/engines/engines.ts'
import { type ThreadUsage, threadsOf } from '../test/integration/engines/process.ts'
import { within } from '../test/integration/engines/trail.ts'
import { serveFolder } from '../test/integration/package/static-server.ts'
import { libraries } from './builds.ts'
import { machine } from './report.ts'

interface Scene {
  readonly title: string
  /** The number of tabs in each browser. */
  readonly tabs: readonly number[]
  /** If true, each page holds a lock and runs a task worker. */
  readonly holds?: boolean
  readonly isPhone?: boolean
  /** Who votes, if the pages use a signaling server. */
  readonly vote?: 'server' | 'devices'
}

const SCENES: Readonly<Record<string, Scene>> = {
  one: { title: 'one tab', tabs: [1] },
  three: { title: 'three tabs', tabs: [3] },
  holds: { title: 'three tabs, each with a held lock and a task worker', tabs: [3], holds: true },
  phone: { title: 'three tabs that pose as a phone', tabs: [3], isPhone: true },
  server: { title: 'three tabs with the vote at the signaling server', tabs: [3], vote: 'server' },
  devices: { title: 'two devices in a group, whose signaling server stores no log', tabs: [1, 1], vote: 'devices' },
  group: { title: 'two devices in a group, with the vote at the signaling server', tabs: [1, 1], vote: 'server' },
}

/**
 * The milliseconds between the starts of two samples. Reading /proc blocks this process, in which
 * the signaling servers must keep answering.
 */
const STAGGER_MS = 200

const ANDROID = 'Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/150.0.0.0 Mobile'

/** The page loads the library only in `start`, so it also serves as the empty page. */
const PAGE = `<!doctype html><link rel="icon" href="data:,"><script>
const troubles = []
async function start({ signaling, invitation, holds, vote }) {
  const { Keeper } = await import('./lib/index.js')
  const group = signaling && { signaling, secret: Uint8Array.from({ length: 32 }, (_, at) => at) }
  window.keeper = await (invitation ? Keeper.join(invitation) : Keeper.open({ ensemble: 'idle', ...group }))
  keeper.addEventListener('state', ({ detail }) => troubles.push(detail.state))
  if (holds) {
    await keeper.queue('idle').worker({ double: (number) => 2 * number })
    const { signal } = await keeper.locks.acquire(crypto.randomUUID())
    signal.addEventListener('abort', () => troubles.push('lost hold'))
  }
  if (!vote) return null
  const invited = await keeper.invitation()
  while (vote === 'server' && !(await serverVotes())) await new Promise((resolve) => setTimeout(resolve, 100))
  return invited
}
async function serverVotes() {
  const { voters, joint, devices } = await keeper.inspect()
  return !joint && voters.every((id) => devices?.[id]?.includes('signaling server'))
}
async function check() {
  await keeper.counter('idle').add(1)
  if (troubles.length > 0) throw new Error('An idle page has met: ' + troubles.join(', '))
}
</script>`

/** The browsers that play a scene with one build, or with empty pages. */
interface Contender {
  readonly scene: Scene
  readonly name: string
  readonly browsers: readonly Browser[]
  /** The tabs that have a keeper. */
  readonly tabs: readonly Tab[]
}

/** Opens the pages of a scene, which stay empty without `lib`. `stack` closes everything. */
async function startContender(
  stack: AsyncDisposableStack,
  scene: Scene,
  name: string,
  lib?: string,
): Promise<Contender> {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  stack.defer(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  writeFileSync(join(folder, 'index.html'), PAGE)
  if (lib) symlinkSync(resolve(lib), join(folder, 'lib'))
  const site = stack.adopt(await serveFolder(folder), (one) => one.close())
  const signaling = lib && scene.vote ? [await startSignaling(stack, scene, folder)] : undefined
  const { executablePath } = await findWholeChromium()
  const args = [...chromiumArgs(), ...(scene.isPhone ? [`--user-agent=${ANDROID}`] : [])]
  const browsers: Browser[] = []
  const tabs: Tab[] = []
  let invitation: unknown
  for (const [device, count] of scene.tabs.entries()) {
    const userDataDir = join(folder, `profile-${device}`)
    const browser = await launch({ executablePath, userDataDir, args, ignoreDefaultArgs: [...AWAKE] })
    browsers.push(stack.adopt(browser, (one) => one.kill()))
    for (let n = 0; n < count; n++) {
      const tab = await browser.tab()
      await tab.show?.()
      await tab.goto(site.url)
      if (!lib) continue
      const settings = { signaling, invitation: device > 0 && invitation, holds: scene.holds, vote: scene.vote }
      invitation = await within(tab.run(`start(${JSON.stringify(settings)})`))
      tabs.push(tab)
    }
  }
  return { scene, name, browsers, tabs }
}

/** Starts a signaling server, and resolves with its address. */
async function startSignaling(stack: AsyncDisposableStack, { vote }: Scene, folder: string): Promise<string> {
  const listen = { host: '127.0.0.1', port: 0 }
  const options = vote === 'server' ? { listen, keep: join(folder, 'keep'), firstStart: true } : { listen }
  const server = stack.adopt(await SignalServer.start(options), (one) => one.close())
  return `ws://127.0.0.1:${server.address.port}`
}

/** Resolves with what these browsers use per second. */
async function sample(browsers: readonly Browser[], seconds: number): Promise<ThreadUsage> {
  const read = (): Map<number, ThreadUsage> => new Map(browsers.flatMap(({ pid }) => [...threadsOf(pid)]))
  const before = read()
  const began = performance.now()
  await sleep(1000 * seconds)
  const after = [...read()]
  const elapsed = (performance.now() - began) / 1000
  const rate = (what: keyof ThreadUsage): number =>
    after.reduce((sum, [id, usage]) => sum + usage[what] - (before.get(id)?.[what] ?? 0), 0) / elapsed
  return { cpu: rate('cpu'), wakeUps: rate('wakeUps') }
}

function printUsages(usages: ReadonlyMap<string, ThreadUsage>): void {
  for (const [name, { cpu, wakeUps }] of usages)
    console.log(
      `  ${name.padEnd(12)}${cpu.toFixed(1).padStart(7)} CPU ms/s${wakeUps.toFixed(0).padStart(6)} wake-ups/s`,
    )
  const today = usages.get('today') as ThreadUsage
  for (const [name, other] of usages) {
    if (other === today) continue
    const ratio = (what: keyof ThreadUsage): string => (today[what] / other[what]).toFixed(2)
    console.log(`  today / ${name}: ${ratio('cpu')} times the CPU time, ${ratio('wakeUps')} times the wake-ups`)
  }
}

async function benchScenes(scenes: readonly Scene[], settleSeconds: number, sampleSeconds: number): Promise<void> {
  const builds = [['empty pages', undefined] as const, ...Object.entries(await libraries())]
  const load = loadavg()
  await using stack = new AsyncDisposableStack()
  const contenders: Contender[] = []
  for (const scene of scenes)
    for (const [name, lib] of builds) contenders.push(await startContender(stack, scene, name, lib))
  await sleep(1000 * settleSeconds)
  const tabs = contenders.flatMap((contender) => contender.tabs)
  for (const tab of tabs) await tab.run('troubles.length = 0')
  const results = await Promise.all(
    contenders.map(async ({ scene, name, browsers }, index) => {
      await sleep(index * STAGGER_MS)
      return { scene, name, usage: await sample(browsers, sampleSeconds) }
    }),
  )
  console.log(machine(load, [contenders[0]?.browsers[0]?.version ?? '']))
  for (const [{ title }, ofScene] of Map.groupBy(results, ({ scene }) => scene)) {
    console.log(title)
    printUsages(new Map(ofScene.map(({ name, usage }) => [name, usage])))
  }
  for (const tab of tabs) await within(tab.run('check()'))
}

export async function benchIdle(): Promise<void> {
  const { values, positionals } = parseArgs({
    args: process.argv.slice(3),
    allowPositionals: true,
    options: { settle: { type: 'string', default: '70' }, sample: { type: 'string', default: '30' } },
  })
  const settleSeconds = Number(values.settle)
  const sampleSeconds = Number(values.sample)
  if (!(settleSeconds >= 0 && sampleSeconds > 0)) throw new Error('--settle and --sample take a number of seconds.')
  if (process.platform !== 'linux') throw new Error('This bench reads /proc, so it needs Linux.')
  const names = Object.keys(SCENES)
  const scenes = [...new Set(positionals.length > 0 ? positionals : names)].map((name) => {
    if (!names.includes(name)) throw new Error(`There is no scene "${name}"; there are: ${names.join(', ')}.`)
    return SCENES[name] as Scene
  })
  await benchScenes(scenes, settleSeconds, sampleSeconds)
}
