// `npm run test:full`: `npm test`, and everything that takes longer or needs more of the machine
// (ZooKeeper, Firefox, coturn, root).
import { browserTests, npm, runStages, sim, vitest } from './stages.mjs'

// Property tests explore new cases here, as the nightly simulation does.
process.env['FRESH_SEEDS'] = '1'

process.exitCode = await runStages('npm run test:full', [
  // Says at the start, not after an hour, which tools are missing; the stages that need them fail
  // all the same.
  { name: 'tools of ZooKeeper', command: npm('test:zookeeper', '--', '--lacks') },
  { name: 'tools of the devices', command: npm('test:devices', '--', '--lacks') },
  { name: 'a whole browser', command: ['npx', 'tsx', 'scripts/chromium.ts', '--whole'] },
  { name: 'npm test', command: ['npm', 'test'] },
  { name: 'the rest', command: npm('test:rest') },
  vitest('command of the simulator', 'teeth.nightly.test.ts'),
  sim('branches of the core', '--coverage'),
  browserTests('slow browser tests, and those that need a whole browser', '--grep', '@slow|@whole-browser'),
  { name: 'the package in every set-up', command: npm('test:package', '--', '--all') },
  { name: 'nemesis', command: npm('test:nemesis', '--', '--seeds', '1-10', '--seconds', '300') },
  {
    name: 'simulation with a vote at a server',
    command: npm('sim', '--', '--profile', 'witness', '--seeds', '1-5000', '--jobs', '2'),
  },
  {
    name: 'simulation of a change of the secret',
    command: npm('sim', '--', '--profile', 'secret', '--seeds', '1-2000', '--jobs', '2'),
  },
  { name: 'integration', command: npm('test:integration') },
  { name: 'slow parts of ZooKeeper', command: npm('test:zookeeper', '--', 'tasks', 'vectors', 'random', 'kill') },
  { name: 'devices', command: npm('test:devices', '--', '--long') },
  {
    name: 'simulation with tasks',
    command: npm('sim', '--', '--profile', 'tasks', '--seeds', '1-2000', '--jobs', '2'),
  },
  { name: 'simulation of a pool', command: npm('sim', '--', '--profile', 'pool', '--seeds', '1-5000', '--jobs', '2') },
  // Simulates fresh seeds for twenty minutes. Every rare branch must have been taken.
  { name: 'nightly', command: npm('sim', '--', '--nightly', '--jobs', '2') },
  { name: 'all mutants', command: npm('sim', '--', '--mutations') },
  { name: 'all mutants of the small world', command: npm('sim', '--', '--mutations', '--exhaustive') },
  { name: 'fuzz', command: npm('fuzz') },
])
