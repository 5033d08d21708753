// The stages of `npm test`, `test:ci`, `test:full` and `test:nightly`. Stages start in the order of
// this table, so short ones come last, where they even out the lanes.
import type { Runner } from './reports.ts'

/** A group of Debian packages that `.ci/install` knows. */
export type Need =
  'chromium' | 'firefox' | 'webkit' | 'network' | 'turn' | 'postgres' | 'zookeeper' | 'poppler' | 'systemd' | 'unshare'

/** `test:ci` also runs the tier `test`. Together they are the gate. */
export type Tier = 'test' | 'ci' | 'full' | 'nightly'

export interface Stage {
  readonly name: string
  readonly tier: Tier
  readonly command: readonly string[]
  /** The test runner whose report names the failed and skipped tests. */
  readonly runner?: Runner
  readonly env?: Readonly<Record<string, string | undefined>>
  /**
   * By default, two stages run concurrently, because a browser test keeps about one core busy.
   * Before them, the stages that take `all-cores` run one at a time. One `background` stage uses
   * the idle time of both phases at the lowest priority, so it must have no deadline in real time.
   * An `alone` stage runs when all others have ended.
   */
  readonly lane?: 'all-cores' | 'background' | 'alone'
  /** What the stage needs besides npm's packages. jobs.ts derives the workflow's jobs from this. */
  readonly needs?: readonly Need[]
  /** The CPU seconds that a stage of the gate may take on a slow machine. It fails nothing. */
  readonly budget?: number
  /** If true, the full run passes a new seed in `TEST_SEED`, and saves it. */
  readonly hasFreshSeed?: boolean
}

type Work = Omit<Stage, 'name' | 'tier'>

const npm = (script: string, ...args: string[]): Work => ({
  command: ['npm', 'run', '--silent', script, '--', ...args],
})
const needing = (needs: readonly Need[], work: Work): Work => ({ ...work, needs: [...(work.needs ?? []), ...needs] })
const npx = (...args: string[]): Work => ({ command: ['npx', ...args] })
const vitest = (...args: string[]): Work => ({ ...npx('vitest', 'run', ...args), runner: 'vitest' })
const browser = (...args: string[]): Work => ({ ...npm('test:browser', ...args), runner: 'playwright' })
const sim = (...args: string[]): Work => ({ ...npm('sim', ...args), lane: 'background' })
const seeds = (profile: string, range: string): Work => sim('--profile', profile, '--seeds', range)
const nemesis = (seconds: number, ...args: string[]): Work => npm('test:nemesis', '--seconds', `${seconds}`, ...args)
const space = (...args: string[]): Work => npm('test:nemesis', '--workload', 'space', ...args)
const within = (budget: number, work: Work): Work => ({ ...work, budget })
/** The gate uses no background lane, in which it would hardly advance on a busy machine. */
const fewSeeds = (profile: string, range: string): Work => npm('sim', '--profile', profile, '--seeds', range)
const fresh = (work: Work): Work => ({ ...work, hasFreshSeed: true })
const onAllCores = (work: Work): Work => ({ ...work, lane: 'all-cores' })
const alone = (work: Work): Work => ({ ...work, lane: 'alone' })
/** Undoes the choice of the headless shell, which all other stages of the full run use. */
const inWholeBrowser = (work: Work): Work => needing(['chromium'], { ...work, env: { TABKEEPER_CHROMIUM: undefined } })
const inWebKit = (work: Work): Work => needing(['webkit'], work)
const inAllEngines = (work: Work): Work => needing(['firefox', 'webkit'], work)
const onPostgres = (work: Work): Work => needing(['postgres'], work)
const zookeeper = (...args: string[]): Work => needing(['zookeeper'], npm('test:zookeeper', ...args))
const devices = (...args: string[]): Work => needing(['network'], inWholeBrowser(npm('test:devices', ...args)))
const servers = (...args: string[]): Work =>
  onPostgres(vitest('--config', 'test/integration/servers/vitest.config.ts', ...args))
const shard = (n: number): Work =>
  needing(['poppler'], browser('--grep-invert', '@gate|@smoke|@slow|@whole-browser|@alone', '--shard', `${n}/4`))
/** A nightly simulation ends after 20 minutes, even if seeds are left. */
const manySeeds = (profile: string, count: number): Work =>
  sim('--profile', profile, '--seeds', `1-${count}`, '--minutes', '20', '--jobs', '2')

/** Each of these breaks a rule that guards data, and dies within seconds. */
const MUTANT_SAMPLE = [
  'ack-before-durable',
  'half-is-a-quorum',
  'delivered-before-durable',
  'early-commit-before-the-disk',
  'journal-unflushed',
  'journal-unread',
  'witness-write-counts-early',
  'block-confirmed-before-durable',
  'fork-from-the-own-log',
  'hold-waits-too-long',
  'abandoned-after-any-pause',
  'evicted-leader-answers-sync',
  'restored-log-dropped',
  'retry-not-recognised',
  'completion-without-lease',
]

/** The seeds of the profile `pauses` prove nothing unless all of this happens in them. */
const PAUSE_MARKS = [
  'ended-early',
  'visitor-finds-nobody',
  'kept-for-a-returning-page',
  'woke-alone-with-its-session',
  'holder-cut-off',
  'former-leader-resumes',
  'long-pause-restarted-server-visitor',
  'long-pause-shared-server-visitor',
]

/** Words in the titles of the stories that guard data or locks, or that link two browsers. */
const ENGINE_STORIES = ['data', 'lock', 'task', 'closed', 'crashes', 'reloaded', 'goes', 'browser joins', 'version']

/** The property tests of the task queue that take their seed from `TEST_SEED`. */
const QUEUE_PROPERTIES = ['model', 'ordered-groups', 'failures'].map((name) => `test/unit/tasks/${name}.slow.test.ts`)

const SLOW_UNIT_NEEDS: readonly Need[] = ['poppler', 'systemd', 'unshare']

const TEST: Readonly<Record<string, Work>> = {
  unit: within(90, onAllCores(vitest('--project', 'quick'))),
  // Loading the other files, to look for the tag, would double the stage's time.
  smoke: within(20, browser('--grep', '@smoke', 'test/browser/readme.spec.ts', 'test/browser/recipes.spec.ts')),
  'sim-quick-zab': within(8, fewSeeds('zab', '1-3')),
  'sim-quick-walk': within(4, fewSeeds('walk', '1-200')),
}

const CI: Readonly<Record<string, Work>> = {
  types: within(25, onAllCores(npx('tsc', '-b'))),
  lint: within(40, onAllCores(npx('biome', 'ci', '.'))),
  'unit-isolated': within(110, onAllCores(vitest('--project', 'quick-isolated'))),
  'unit-slow': within(550, onAllCores(vitest('--project', 'slow*', '--tagsFilter', '!full'))),
  browser: within(250, browser('--grep', '@gate')),
  package: within(90, npm('test:package')),
  'stored-servers': within(40, servers('released')),
  weigh: within(25, npm('weigh')),
  knip: within(15, npx('knip')),
  'sim-witness': within(6, fewSeeds('witness', '1-4')),
  'sim-journal': within(4, fewSeeds('journal', '1-4')),
  'sim-tree': within(5, fewSeeds('tree', '1-2')),
  'sim-hostile': within(3, fewSeeds('hostile', '1-1')),
  'sim-tasks': within(8, fewSeeds('tasks', '1-1')),
  'sim-pool': within(4, fewSeeds('pool', '1-2')),
  'sim-files': within(6, fewSeeds('files', '1-1')),
  'sim-jobs': within(8, fewSeeds('jobs', '1-1')),
  'sim-devices': within(8, fewSeeds('devices', '1-2')),
  'sim-space': within(20, fewSeeds('space', '17-17')),
  'sim-holds': within(6, fewSeeds('holds', '1-3')),
  'sim-takeover': within(10, fewSeeds('takeover', '1-30')),
  'sim-restored': within(4, fewSeeds('restored', '1-3')),
  'sim-visits': within(4, fewSeeds('visits', '1-3')),
  'sim-secret': within(5, fewSeeds('secret', '1-3')),
  'sim-pauses': within(5, fewSeeds('pauses', '1-2')),
}

const FULL: Readonly<Record<string, Work>> = {
  unit: needing(SLOW_UNIT_NEEDS, onAllCores(vitest('--project', 'slow*', '--tagsFilter', 'full'))),
  // Three browsers and a member in Node keep both cores busy, and two such runs starve each other.
  'nemesis-jobs': onAllCores(nemesis(20, '--workload', 'jobs')),
  'nemesis-jobs-deploy': onAllCores(nemesis(20, '--workload', 'jobs', '--deploy')),
  'browser-1': shard(1),
  'browser-4': shard(4),
  'browser-2': shard(2),
  'browser-3': shard(3),
  engines: inAllEngines(npm('test:engines', 'chromium 116', 'firefox', 'webkit', ...ENGINE_STORIES)),
  servers: needing(['turn', 'firefox'], servers('--exclude', '**/released.test.ts')),
  zookeeper: zookeeper('zkcli', 'kazoo', 'beside-a-tab', 'suite', 'recipes'),
  'package-commands': npm('test:package', 'commands'),
  'package-tutorial': npm('test:package', 'tutorial'),
  'package-node': npm('test:package', 'node-device'),
  'nemesis-leveldb': nemesis(30),
  'nemesis-jobs-space': space('--only', 'one,three,drain-three,drain-cache'),
  'nemesis-webkit': inWebKit(nemesis(1, '--workload', 'jobs', '--engine', 'webkit')),
  'webkit-blobs': inWebKit(npm('test:webkit', '--dead-blobs', '--closes')),
  'nemesis-pgbouncer': onPostgres(nemesis(15, '--store', 'pgbouncer', '--only', 'crash the database,kill one process')),
  'nemesis-cloudflare': nemesis(15, '--store', 'cloudflare', '--only', 'kill the server,kill the browser'),
  'fresh-properties': fresh(onAllCores(vitest(...QUEUE_PROPERTIES))),
  devices: alone(devices('homes')),
  day: alone(inWholeBrowser(npm('test:day', '--actions', '16', '--session-timeout', '20000'))),
  'day-stopped': alone(inWholeBrowser(npm('test:day', '--stop', '--vote', 'tabs', '--actions', '8'))),
  'day-people': alone(
    inWholeBrowser(npm('test:people', '--actions', '10', '--session-timeout', '20000', '--wait-limit', '10000')),
  ),
  'browser-alone': alone(browser('--grep', '@alone', '--grep-invert', '@slow')),
  'browser-whole': alone(inWholeBrowser(browser('--grep', '@whole-browser', '--grep-invert', '@slow'))),
  mutants: sim('--mutations', '--mutation', MUTANT_SAMPLE.join(',')),
  'sim-exhaustive': sim('--exhaustive'),
  'sim-witness': seeds('witness', '5-30'),
  'sim-journal': seeds('journal', '5-30'),
  'sim-zab': seeds('zab', '4-50'),
  'sim-tree': seeds('tree', '3-20'),
  'sim-hostile': seeds('hostile', '2-10'),
  'sim-tasks': seeds('tasks', '2-15'),
  'sim-pool': seeds('pool', '3-20'),
  'sim-files': seeds('files', '2-10'),
  'sim-jobs': seeds('jobs', '2-3'),
  'sim-devices': seeds('devices', '3-16'),
  'sim-space': seeds('space', '18-22'),
  'sim-holds': seeds('holds', '4-10'),
  'sim-takeover': seeds('takeover', '31-400'),
  'sim-restored': seeds('restored', '4-10'),
  'sim-visits': seeds('visits', '4-10'),
  'sim-secret': seeds('secret', '4-10'),
  'sim-pauses': sim('--profile', 'pauses', '--seeds', '1-30', '--require', PAUSE_MARKS.join(',')),
  'sim-walk': seeds('walk', '201-4000'),
  'fresh-sim': fresh(sim('--soak', '--portions', '1', '--dir', 'out/soak')),
}

const NIGHTLY: Readonly<Record<string, Work>> = {
  // Property tests explore new cases here.
  unit: { ...vitest(), env: { FRESH_SEEDS: '1' }, needs: SLOW_UNIT_NEEDS },
  browser: needing(['poppler', 'postgres', 'turn'], inWholeBrowser(browser('--grep', '@slow|@timed'))),
  engines: inAllEngines(npm('test:engines')),
  'real-engines': inWholeBrowser(npm('test:real-engines')),
  day: inWholeBrowser(npm('test:day', '--seeds', '1-2', '--actions', '100')),
  'day-stopped': inWholeBrowser(npm('test:day', '--stop', '--actions', '60')),
  'day-stopped-webkit': inWebKit(npm('test:day', '--stop', '--engine', 'webkit', '--actions', '60')),
  'day-people': inWholeBrowser(npm('test:people', '--actions', '500')),
  outbox: needing(['network', 'unshare'], inAllEngines(inWholeBrowser(npm('test:outbox')))),
  package: npm('test:package', '--all'),
  'package-node-soak': npm('test:package', 'node-soak'),
  zookeeper: zookeeper(),
  devices: needing(['turn', 'firefox'], devices('--long')),
  'nemesis-leveldb': nemesis(300, '--seeds', '1-10'),
  'nemesis-jobs': nemesis(180, '--workload', 'jobs', '--seeds', '1-5'),
  'nemesis-jobs-deploy': nemesis(90, '--workload', 'jobs', '--deploy', '--seeds', '1-2'),
  'nemesis-service-worker': nemesis(180, '--workload', 'jobs', '--service-worker', '--seeds', '1-3'),
  'nemesis-jobs-space': space(),
  'nemesis-webkit': inWebKit(nemesis(180, '--workload', 'jobs', '--engine', 'webkit', '--seeds', '1-3')),
  'nemesis-firefox': needing(['firefox'], nemesis(180, '--workload', 'jobs', '--engine', 'firefox')),
  'webkit-storage': inWebKit(npm('test:webkit', '--reloads', '200', '--aborts')),
  'rolling-restart': { ...servers('rolling-restart'), env: { FRESH_SEEDS: '1' } },
  'nemesis-postgres': onPostgres(nemesis(120, '--store', 'postgres')),
  'nemesis-pgbouncer': onPostgres(nemesis(60, '--store', 'pgbouncer')),
  // V8 counts no branches in code that comes from its cache.
  'sim-coverage': { ...sim('--coverage'), env: { NODE_DISABLE_COMPILE_CACHE: '1' } },
  'sim-witness': manySeeds('witness', 5000),
  'sim-secret': manySeeds('secret', 2000),
  'sim-pauses': manySeeds('pauses', 1000),
  'sim-tasks': manySeeds('tasks', 2000),
  'sim-pool': manySeeds('pool', 5000),
  'sim-jobs': manySeeds('jobs', 200),
  'sim-devices': manySeeds('devices', 1000),
  'sim-space': manySeeds('space', 300),
  'sim-holds': manySeeds('holds', 1000),
  'sim-takeover': manySeeds('takeover', 20_000),
  'sim-fresh': sim('--nightly', '--jobs', '2'),
  'mutants-all': sim('--mutations'),
  'mutants-exhaustive': sim('--mutations', '--exhaustive'),
  fuzz: npm('fuzz'),
}

export const STAGES: readonly Stage[] = [
  ...Object.entries(TEST).map(([name, work]): Stage => ({ ...work, name, tier: 'test' })),
  ...Object.entries(CI).map(([name, work]): Stage => ({ ...work, name, tier: 'ci' })),
  ...Object.entries(FULL).map(([name, work]): Stage => ({ ...work, name, tier: 'full' })),
  ...Object.entries(NIGHTLY).map(([name, work]): Stage => ({ ...alone(work), name, tier: 'nightly' })),
]

/**
 * Returns the stages of a command that these names select, or all of them without names. `sim`
 * selects every `sim-…`, unless a stage has exactly that name. Throws if a name selects nothing.
 */
export function selectStages(tier: Tier, names: readonly string[]): readonly Stage[] {
  const all = STAGES.filter((stage) => stage.tier === tier || (tier === 'ci' && stage.tier === 'test'))
  const selected = names.flatMap((name) => {
    const exact = all.filter((stage) => stage.name === name)
    const found = exact.length > 0 ? exact : all.filter((stage) => stage.name.startsWith(`${name}-`))
    if (found.length === 0)
      throw new Error(`There is no stage ${name}. Choose from: ${all.map((one) => one.name).join(' ')}`)
    return found
  })
  return names.length === 0 ? all : all.filter((stage) => selected.includes(stage))
}
