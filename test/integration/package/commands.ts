// The commands of README and guides, as a reader types them into a shell: those for users of the
// package in an application that has installed it, those for developers in a clone. Only names of
// machines and ports differ.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { blocksOf } from '../../fixtures/documents.ts'
import { freePorts, HOST } from '../../fixtures/free-ports.ts'
import { run } from './run.ts'
import { Shell } from './shell.ts'
import { checkSite } from './site.ts'

const top = fileURLToPath(new URL('../../..', import.meta.url))
const TEST = 'test/integration/package/commands.ts'
async function answers(url: string, holds: string): Promise<void> {
  const text = await (await fetch(url)).text()
  if (!text.includes(holds)) throw new Error(`${url} does not answer with ${holds}, but with: ${text.slice(0, 300)}`)
}

/** Sends a change as the outbox example does, to which the demo links. */
async function servesTheOutbox(address: string): Promise<void> {
  const post = (path: string, more: RequestInit = {}) =>
    fetch(new URL(`/api/outbox/${path}`, address), { method: 'POST', ...more })
  const { token } = await (await post('token?user=Work')).json()
  const headers = { authorization: `Bearer ${token}`, 'idempotency-key': 'first' }
  await post('changes', { headers, body: JSON.stringify({ doc: 'Budget', text: 'Ferry' }) })
  await answers(new URL('/api/outbox/received?user=Work', address).href, 'Ferry')
}

/** What users of the package type. `install` is the first line of the README. */
async function inAnApplication(install: string, folder: string): Promise<void> {
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'app', private: true, type: 'module' }))
  const [signal = '', unit = '', image = '', admin = ''] = blocksOf(TEST, 'docs/reference/hosting.md', 4)
  const [gateway = '', proxy = '', shell = ''] = blocksOf(TEST, 'docs/reference/gateways.md', 3)
  const [signalPort, gatewayPort, proxyPort] = await freePorts(3)
  const signalUrl = `ws://${HOST}:${signalPort}`
  const gatewayAddress = `${HOST}:${gatewayPort}`
  const shells: Shell[] = []
  const type = (...[lines, options]: [string, ConstructorParameters<typeof Shell>[2]?]): Shell => {
    const one = new Shell(lines, folder, options)
    shells.push(one)
    return one
  }
  try {
    await type(`${install}\necho installed`).prints(/^installed/m)
    await type(signal.replace('0.0.0.0:8787', `${HOST}:${signalPort}`).replace('3478', `${HOST}:0`)).prints(
      /introducing pages at/,
    )

    await type(admin).prints(/copied [\s\S]*no log matches/)
    // Neither systemd nor Docker runs here, so only their commands and variables are tried.
    const lineOf = (file: string, start: string): string => new RegExp(`^${start}(.*)`, 'm').exec(file)?.[1] ?? ''
    const entry = ['ENTRYPOINT ', 'CMD '].flatMap((start) => JSON.parse(lineOf(image, start))).join(' ')
    for (const start of [
      `${lineOf(unit, 'Environment=')} ${lineOf(unit, 'ExecStart=/usr/bin/')}`,
      `${lineOf(image, 'ENV ')} ${entry}`,
    ]) {
      const restored = type(
        start
          .replace(/KEEP=\S+/, 'KEEP=./backup')
          .replace('3478', `${HOST}:0`)
          .replace('8787', '0'),
      )
      await restored.prints(/introducing pages at/)
      await restored.close()
    }

    // A gateway joins what is there: here another gateway, which begins the ensemble.
    const joins = gateway.replace('wss://signal.example.org', signalUrl)
    const begins = joins.replace('127.0.0.1:2181', `${HOST}:0`).replace('./data', './first --create always')
    await type(begins).prints(/serving ZooKeeper clients/)
    await type(joins.replace('127.0.0.1:2181', gatewayAddress)).prints(/serving ZooKeeper clients/)

    const typed = type(shell.replaceAll('127.0.0.1:2181', gatewayAddress), { input: 'create /greeting hello\n' })
    await typed.prints(/\[.*greeting.*\]/)

    const proxied = proxy.replace('0.0.0.0:8080', `${HOST}:${proxyPort}`).replace(/zk1\S+/, gatewayAddress)
    await type(proxied, { env: { TOKEN: 'a token' } }).prints(/serving pages at/)
    await answers(`http://${HOST}:${proxyPort}/health`, '"status":"ok"')
  } finally {
    for (const one of shells.reverse()) await one.close()
  }
}

/** What developers type; `start` is the README's line that shows the demo. */
async function inAClone(start: string, folder: string): Promise<void> {
  await run('git', ['clone', '--quiet', '--depth', '1', `file://${top}`, folder], top)
  // Links to the packages that are here save minutes. Where they cannot be made, npm fetches them.
  await run('cp', ['-al', 'node_modules', folder], top).catch(() => undefined)
  const [examples = ''] = blocksOf(TEST, 'examples/README.md', 1)
  const [buildDemo = ''] = blocksOf(TEST, 'demo/README.md', 1)
  const demo = new Shell(start, folder)
  try {
    const address = await demo.prints(/The demo is at (\S+)/)
    await answers(address, 'Tabkeeper')
    await servesTheOutbox(address)
  } finally {
    await demo.close()
  }
  const served = new Shell(examples, folder, { env: { NO_COLOR: '1' } })
  try {
    await answers(await served.prints(/Local: +(\S+)/), 'one-tab-polls')
  } finally {
    await served.close()
  }
  const built = new Shell(buildDemo, folder)
  try {
    await built.prints(/The demo is in dist-demo/)
  } finally {
    await built.close()
  }
  if (!readFileSync(join(folder, 'dist-demo/index.html'), 'utf8').includes('content="wss://signal.example.org"'))
    throw new Error('The built demo does not name its signaling server.')
  await checkSite(join(folder, 'dist-demo'), `${folder}-browser`)
}

function commandsOfReadme(): { readonly install: string; readonly start: string } {
  const [readme = ''] = blocksOf(TEST, 'README.md', 1)
  const [install = '', start = '', test = '', ...others] = readme.split('\n').filter((line) => line !== '')
  // The gate runs the third line.
  if (!test.startsWith('npm test ') || others.length > 0)
    throw new Error(`The README has commands that ${TEST} does not run.`)
  return { install, start }
}

/** Rejects with the output of a command for users that did not do what its document says. */
export const checkCommands = (tarball: string, temporary: string): Promise<void> =>
  inAnApplication(commandsOfReadme().install.replace('tabkeeper', tarball), join(temporary, 'commands'))

/** Does the same for the commands for developers, which build the package and the whole site. */
export const checkClone = (temporary: string): Promise<void> =>
  inAClone(commandsOfReadme().start, join(temporary, 'clone'))
