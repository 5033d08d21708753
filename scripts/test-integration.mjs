// `npm run test:integration`: the tests of the main branch that need programs from outside npm.
// PostgreSQL, nginx, Firefox and WebKitGTK are required. The tests with Apache ZooKeeper and with a
// whole Chromium are left out, with a notice, if those programs are missing.
import { spawnSync } from 'node:child_process'
import { browserTests, npm, runStages, top } from './stages.mjs'

/** `.ci/run` selects the headless shell for all other tests. This undoes that. */
const ANY_CHROMIUM = { TABKEEPER_CHROMIUM: undefined }

/** Returns the stage in a list if `probe` succeeds, and otherwise an empty list. */
function ifInstalled([command, ...args], stage) {
  const env = { ...process.env, ...stage.env }
  const { status, stdout, stderr } = spawnSync(command, args, { cwd: top, env, encoding: 'utf8' })
  if (status === 0) return [stage]
  console.log(`NOT TESTED  ${stage.name}: ${`${stdout}${stderr}`.trim()}`)
  return []
}

const nemesis = (store, seconds, ...options) => ({
  name: `nemesis on ${store}`,
  command: npm('test:nemesis', '--', '--store', store, '--seconds', seconds, ...options),
})

const wholeBrowser = browserTests('whole browser', '--grep', '@whole-browser', '--grep-invert', '@slow')

/** The quicker parts of `npm run test:zookeeper`. `npm run test:full` runs the others too. */
const QUICK_PARTS = ['zkcli', 'java', 'kazoo', 'beside-a-tab', 'suite', 'recipes']

process.exitCode = await runStages(
  'npm run test:integration',
  // Both stages build the package, and two builds in one checkout must not run concurrently.
  [
    { name: 'other browsers', command: npm('test:engines') },
    ...ifInstalled(npm('test:zookeeper', '--', '--lacks'), {
      name: 'Apache ZooKeeper',
      command: npm('test:zookeeper', '--', ...QUICK_PARTS),
    }),
  ],
  [
    nemesis('leveldb', '30'),
    nemesis('postgres', '25', '--only', 'kill one process,crash the database,kill the browser'),
    nemesis('cloudflare', '15', '--only', 'kill the server,kill the browser'),
    { name: 'signaling server on each store', command: npm('test:servers') },
    browserTests('change of the secret on each store', 'change-secret', '--grep', '@stores'),
    ...ifInstalled(['npx', 'tsx', 'scripts/chromium.ts', '--whole'], {
      ...wholeBrowser,
      env: { ...wholeBrowser.env, ...ANY_CHROMIUM },
      alone: true,
    }),
  ],
)
