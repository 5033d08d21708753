// `npm run bench -- NAME` measures again what the documents quote.
import { loadavg } from 'node:os'
import { benchAgainst } from './against.ts'
import { benchBreadth } from './breadth.ts'
import { benchChannels } from './channels.ts'
import { type Contender, contest } from './contest.ts'
import { openTabs } from './ensemble.ts'
import { benchErrors } from './errors.ts'
import { benchFiles } from './files.ts'
import { benchGatewayPages } from './gateway-pages.ts'
import { benchIdle } from './idle.ts'
import { benchLarge } from './large.ts'
import { benchLargeValues } from './large-values.ts'
import { benchLeaderChange } from './leader-change.ts'
import { benchMap } from './map.ts'
import { benchMembers } from './members.ts'
import { benchNode } from './node.ts'
import { benchOpen } from './open.ts'
import { benchPhotos } from './photos.ts'
import { benchDevices } from './pool/devices.ts'
import { benchPool } from './pool/pool.ts'
import { benchPoolFiles } from './pool/pool-files.ts'
import { benchProfile } from './profile.ts'
import { openReplicas } from './replicas.ts'
import { machine, ratiosOf, tableOf } from './report.ts'
import { benchServerLog } from './server-log.ts'
import { benchServerVote } from './server-vote.ts'
import { benchServers } from './servers.ts'
import { benchSnapshot } from './snapshot.ts'
import { benchTaskList } from './task-list.ts'
import { benchTasks } from './tasks.ts'
import { benchTree } from './tree.ts'
import { WORKLOADS } from './workload.ts'
import { benchZab } from './zab.ts'
import { startZooKeeper } from './zookeeper.ts'

const ROUNDS = 3

/**
 * If there are two contenders, the first is this product, and the ratios are its throughput over
 * the other's.
 */
const comparisons: Readonly<Record<string, readonly (() => Promise<Contender | null>)[]>> = {
  /** Three tabs of one Chromium against three ZooKeeper servers, each through a follower. */
  ensemble: [openTabs, startZooKeeper],
  tabs: [openTabs],
  /** The code alone, without browser, disk and network. */
  replica: [openReplicas],
  zookeeper: [startZooKeeper],
}

async function bench(starters: readonly (() => Promise<Contender | null>)[]): Promise<void> {
  const contenders: Contender[] = []
  const load = loadavg()
  try {
    for (const start of starters) {
      const contender = await start()
      if (contender) contenders.push(contender)
    }
    const results = await contest(contenders, WORKLOADS, ROUNDS)
    const versions = contenders.map((contender) => contender.version)
    console.log(machine(load, versions))
    console.log(tableOf(results.flat()))
    const [ours, theirs] = results
    if (ours && theirs) for (const line of ratiosOf(ours, theirs)) console.log(line)
  } finally {
    for (const contender of contenders) await contender.stop()
  }
}

/** Benches with loads of their own, in place of WORKLOADS. */
const others: Readonly<Record<string, () => Promise<void> | void>> = {
  against: benchAgainst,
  breadth: benchBreadth,
  zab: benchZab,
  tree: benchTree,
  tasks: benchTasks,
  'task-list': benchTaskList,
  pool: benchPool,
  'pool-files': benchPoolFiles,
  devices: benchDevices,
  large: benchLarge,
  node: benchNode,
  photos: benchPhotos,
  map: benchMap,
  errors: benchErrors,
  open: benchOpen,
  idle: benchIdle,
  files: benchFiles,
  profile: benchProfile,
  members: benchMembers,
  'large-values': benchLargeValues,
  'leader-change': benchLeaderChange,
  'gateway-pages': benchGatewayPages,
  channels: benchChannels,
  'server-vote': benchServerVote,
  'server-log': benchServerLog,
  servers: benchServers,
  snapshot: benchSnapshot,
}

const name = process.argv[2] ?? ''
const starters = comparisons[name]
const other = others[name]
if (other) {
  await other()
  console.log(`again    npm run bench -- ${name}`)
} else if (starters) {
  await bench(starters)
  console.log(`again    npm run bench -- ${name}`)
} else {
  console.error(
    `There is no bench ${JSON.stringify(name)}; there are: ${[...Object.keys(others), ...Object.keys(comparisons)].join(', ')}.`,
  )
  process.exitCode = 2
}
