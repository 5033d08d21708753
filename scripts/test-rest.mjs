// `npm run test:rest`: the other tests that every commit to the main branch must pass. All seeds
// are fixed. `.ci/run` calls `npm test`, this, and `npm run test:integration`.
import { browserTests, npm, runStages, sim, vitest } from './stages.mjs'

/** Mutants that the simulator kills within seconds. `npm run sim -- --mutations` plays all. */
const QUICK_MUTANTS = 'ack-before-durable,half-is-a-quorum,delivered-before-durable'

/**
 * Half of the browser tests that `npm test` leaves out, without those that take minutes or need a
 * complete browser: see `npm run test:full`.
 */
const half = (name, shard) =>
  browserTests(name, '--grep-invert', '@smoke|@slow|@whole-browser|@alone', '--shard', `${shard}/2`)

process.exitCode = await runStages(
  'npm run test:rest',
  [
    // The test of the simulator's own command takes minutes, so `npm run test:full` runs it.
    vitest('slow unit tests', '--project', 'slow'),
    sim('more simulation', '--seeds', '7-50'),
    sim('more simulation with clients', '--profile', 'tree', '--seeds', '1-20'),
    sim('more simulation with tasks', '--profile', 'tasks', '--seeds', '3-15'),
    sim('more walks', '--walk', '--seeds', '201-4000'),
    half('browser, first half', 1),
    { ...browserTests('browser, on idle cores', '--grep', '@alone'), alone: true },
  ],
  [
    half('browser, second half', 2),
    sim('simulation of a pool', '--profile', 'pool', '--seeds', '1-20'),
    sim('simulation of jobs', '--profile', 'jobs', '--seeds', '1-3'),
    sim('simulation of a change of the secret', '--profile', 'secret', '--seeds', '1-10'),
    sim('small world', '--exhaustive'),
    sim('mutants', '--mutations', '--mutation', QUICK_MUTANTS),
    { name: 'package', command: npm('test:package') },
    { name: 'commands of the guides', command: npm('test:package', '--', 'commands') },
  ],
)
