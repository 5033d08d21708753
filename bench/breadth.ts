// Finds calls whose cost grows with the size of what they work on.
//
// Method: each scene of breadth-scenes.ts runs at one size and at ten times that size, in a new
// `TestEnsemble`. That is the real client, tree, recipes and task queue in this process, without
// disk, Zab or network, whose cost does not depend on the feature. A scene prepares its state, and
// only then is measured: the CPU time of the process and the number of transactions, divided by the
// number of calls. A first run warms the code up. The sizes then alternate for three rounds, and the
// cheapest round of each size counts, because other work on the machine only adds time.
//
// The ratio is the cost of a call at the large size over that at the small one: about 1 if the cost
// is constant, and up to 10 if a loop of such calls is quadratic. Above 3, the command fails.
// `npm run bench -- breadth lock permit` runs only the scenes whose names contain one of the words.
//
// Not covered, because a test ensemble lacks them: files, guests, invitations, the administration of
// replicas, and the hooks, which share their sources with the stores.
import { loadavg } from 'node:os'
import { TestEnsemble } from '../src/testing/index.ts'
import { SCENES, type Scene } from './breadth-scenes.ts'
import { machine } from './report.ts'

const ROUNDS = 3
const RATIO_MAX = 3
/** A run that takes longer than this many milliseconds fails its scene. */
const RUN_LIMIT = 30_000

/** The cost of one call. */
interface Cost {
  readonly cpuMs: number
  readonly transactions: number
}

async function run({ prepare, calls }: Scene, size: number): Promise<Cost> {
  await using ensemble = new TestEnsemble()
  const a = await ensemble.open()
  const b = await ensemble.open()
  const observer = await ensemble.open()
  const act = await prepare({ size, a, b, open: () => ensemble.open() })
  const zxid = async (): Promise<number> => (await observer.setData('/', null)).mzxid
  const first = await zxid()
  const before = process.cpuUsage()
  const late = Promise.withResolvers<never>()
  using _timer = setTimeout(() => late.reject(new Error(`size ${size} takes over ${RUN_LIMIT} ms`)), RUN_LIMIT)
  await Promise.race([act(), late.promise])
  const { user, system } = process.cpuUsage(before)
  const count = calls ?? size
  return { cpuMs: (user + system) / 1000 / count, transactions: ((await zxid()) - first - 1) / count }
}

const cheapest = (costs: readonly Cost[]): Cost => costs.reduce((best, one) => (one.cpuMs < best.cpuMs ? one : best))

async function measure(scene: Scene): Promise<{ readonly small: Cost; readonly large: Cost }> {
  await run(scene, scene.size)
  const small: Cost[] = []
  const large: Cost[] = []
  for (let round = 0; round < ROUNDS; round++) {
    small.push(await run(scene, scene.size))
    large.push(await run(scene, 10 * scene.size))
  }
  return { small: cheapest(small), large: cheapest(large) }
}

export async function benchBreadth(): Promise<void> {
  const words = process.argv.slice(3)
  const scenes = SCENES.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
  if (scenes.length === 0) throw new Error(`No scene's name contains ${words.join(' or ')}.`)
  const load = loadavg()
  const width = Math.max(...scenes.map(({ name }) => name.length))
  const print = (name: string, ...cells: readonly string[]): void =>
    console.log(name.padEnd(width), ...cells.map((cell) => cell.padStart(9)))
  print('scene', 'n', 'CPU ms', 'at 10 n', 'ratio', 'txns', 'at 10 n')
  let worst = { name: '', ratio: 0 }
  for (const scene of scenes) {
    const { name, size } = scene
    try {
      const { small, large } = await measure(scene)
      const ratio = large.cpuMs / small.cpuMs
      if (ratio > worst.ratio) worst = { name, ratio }
      const times = [small, large].map(({ cpuMs }) => cpuMs.toFixed(4))
      const transactions = [small, large].map((cost) => cost.transactions.toFixed(2))
      print(name, String(size), ...times, ratio.toFixed(2), ...transactions)
    } catch (error) {
      print(name, `failed: ${String(error)}`)
      process.exitCode = 1
    }
  }
  console.log(machine(load, []))
  console.log(`worst    ${worst.ratio.toFixed(2)} times the cost at ten times the size: ${worst.name}`)
  if (worst.ratio > RATIO_MAX) process.exitCode = 1
}
