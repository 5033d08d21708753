// `npm run test:nemesis -- [--seeds A-B] [--seconds S] [--store leveldb|postgres|pgbouncer|cloudflare]
// [--only FAULT,…] [--mutant NAME] [--workload tree|jobs|space] [--engine webkit|firefox]
// [--deploy] [--service-worker]`
// A black-box test of three browsers and a signaling server under faults: see README.md.
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { type Serving, serve } from '../../browser/serve.ts'
import { MUTANTS } from '../../simulation/mutants.ts'
import { ENGINES } from '../engines/engines.ts'
import { HOSTS } from '../servers/hosts.ts'
import { Cluster } from './cluster.ts'
import { FAULTS } from './faults.ts'
import { serveDeployedSite } from './jobs/deployed-site.ts'
import { jobFaultsOf, SERVICE_WORKER_FAULTS } from './jobs/faults.ts'
import { Pool } from './jobs/pool.ts'
import { runJobs } from './jobs/run.ts'
import { run } from './run.ts'
import { runSpace } from './space/run.ts'

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '60' },
    store: { type: 'string', default: 'leveldb' },
    workload: { type: 'string', default: 'tree' },
    engine: { type: 'string' },
    deploy: { type: 'boolean', default: false },
    'service-worker': { type: 'boolean', default: false },
    only: { type: 'string' },
    mutant: { type: 'string' },
  },
})
if (values.workload === 'space') process.exit((await runSpace(values.only?.split(','))) ? 0 : 1)

const [from = Number.NaN, to = from] = values.seeds.split('-').map(Number)
const seconds = Number(values.seconds)
const store = values.store as keyof typeof HOSTS
const hasJobs = values.workload === 'jobs'
const engine = ENGINES.find(({ name }) => values.engine && name.toLowerCase().startsWith(values.engine))
const hasServiceWorker = values['service-worker']
const jobFaults = hasServiceWorker ? SERVICE_WORKER_FAULTS : jobFaultsOf(engine?.name)
const possible = hasJobs
  ? jobFaults
  : Object.keys(FAULTS).filter((name) => !FAULTS[name]?.needsPostgres || store === 'postgres' || store === 'pgbouncer')
const names = values.only?.split(',') ?? possible
const mutant = MUTANTS.find(({ name }) => name === values.mutant)

function refuse(problem: string): never {
  console.error(problem)
  process.exit(2)
}
if (!(from <= to && seconds > 0))
  refuse('--seeds takes a number or a range such as 1-10, and --seconds a positive number.')
if (!hasJobs && values.workload !== 'tree') refuse('--workload takes tree, jobs or space.')
if (values.engine !== undefined && !(hasJobs && engine))
  refuse('--engine takes webkit or firefox, and needs --workload jobs.')
if (values.deploy && !(hasJobs && !engine && !mutant))
  refuse('--deploy needs --workload jobs, without --engine or --mutant.')
if (hasServiceWorker && !(hasJobs && !engine && !mutant && !values.deploy))
  refuse('--service-worker needs --workload jobs, without --engine, --mutant or --deploy.')
const lacks = engine?.lacks()
if (lacks) refuse(lacks)
if (!(store in HOSTS)) refuse(`--store takes one of: ${Object.keys(HOSTS).join(', ')}`)
if (names.some((name) => !possible.includes(name))) refuse(`--only takes some of: ${possible.join(',')}`)
if (values.mutant !== undefined && mutant === undefined)
  refuse('--mutant takes a name from test/simulation/mutants.ts.')

const fixedSite = values.deploy ? null : await serve(mutant && { mutant })
let failed = 0
for (let seed = from; seed <= to; seed++) {
  const file = `out/nemesis-${values.workload}-${hasServiceWorker ? 'service-worker' : (values.engine ?? store)}${values.deploy ? '-deploy' : ''}-${seed}.log`
  mkdirSync('out', { recursive: true })
  writeFileSync(file, '')
  const deployedSite = values.deploy ? await serveDeployedSite() : null
  const { origin } = (deployedSite ?? fixedSite) as Serving
  const pool = hasJobs
    ? new Pool(origin, hasServiceWorker ? { hasServiceWorker } : engine ? { engine } : { server: HOSTS[store]() })
    : null
  // A run that hangs and is killed leaves its log too.
  if (pool) pool.ontrace = (line) => appendFileSync(file, `${line}\n`)
  const { violations, summary, trace } = pool
    ? await runJobs(pool, seed, seconds, names, deployedSite)
    : await run(new Cluster(origin, HOSTS[store]()), seed, seconds, names)
  await deployedSite?.close()
  const broken = Object.entries(violations).filter(([, found]) => found.length > 0)
  writeFileSync(file, `${trace.join('\n')}\n`)
  console.log(`seed ${seed} ${broken.length === 0 ? 'passed' : `FAILED, see ${file}`}: ${summary}`)
  for (const [promise, found] of broken) console.log(`  not true: ${promise} (${found.length}), such as: ${found[0]}`)
  if (broken.length > 0) failed += 1
}
await fixedSite?.close()
console.log(`${to - from + 1 - failed} passed, ${failed} failed`)
process.exitCode = failed > 0 ? 1 : 0
