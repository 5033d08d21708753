import { strict as assert } from 'node:assert'
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { blocksOf } from '../../fixtures/documents.ts'
import type { Tab } from './device.ts'
import { startFirefox } from './firefox.ts'
import { type Ground, optionsOf, withChromiums } from './ground.ts'
import { openKeeper, paths, settled, until, write } from './in-tab.ts'
import { serveSignal, signalUrl } from './stations.ts'

declare global {
  interface Window {
    /** What the guide's first program has printed. */
    warned: string[]
  }
}

const RELAY = 's2'
const SECRET = 'known-to-the-TURN-server-and-to-ours'

/**
 * The program that tells a user of missing TURN servers, coturn's configuration, the credentials,
 * and a page that asks for them.
 */
const [warns = '', configuration = '', makesCredentials = '', opens = ''] = blocksOf(
  'test/integration/devices/relay.ts',
  'docs/reference/hosting.md',
  4,
)

/** As the guide makes them, for a server at this address. */
async function credentials(host: string, home: string): Promise<RTCIceServer[]> {
  const file = join(home, 'credentials.mts')
  writeFileSync(file, makesCredentials.replaceAll('turn.example.org', host))
  return (await import(pathToFileURL(file).href)).turnServers(SECRET, 'somebody')
}

/** Runs a program of the guide in a tab. */
const run = (tab: Tab, program: string): Promise<void> =>
  tab.evaluate(
    async (body: string) => {
      window.warned = []
      const warn = (text: string) => window.warned.push(text)
      await new Function('console', `return (async () => { ${body}\n })()`)({ ...console, warn })
    },
    program.replace(/import \{ (.*) \} from 'tabkeeper'/, 'const { $1 } = window.tabkeeper'),
  )

/** Devices that find no way to each other, without a TURN server. */
export async function apart(ground: Ground): Promise<void> {
  const { network, report, origin } = ground
  const signal = signalUrl(network, 's1')
  const inTwo = (run: (a: Tab, b: Tab) => Promise<void>, withFirefox = false): Promise<void> =>
    withChromiums(ground, withFirefox ? ['d1'] : ['d1', 'd2'], async (devices) => {
      const firefox = withFirefox ? await startFirefox(network, 'd2', origin) : null
      network.cut('d1', 'd2')
      try {
        const all = firefox === null ? devices : [...devices, firefox]
        const [a, b] = await Promise.all(all.map((device) => device.open()))
        assert.ok(a !== undefined && b !== undefined)
        await run(a, b)
      } finally {
        network.heal()
        await firefox?.close()
      }
    })
  const meet = async (a: Tab, b: Tab): Promise<void> => {
    const options = optionsOf(`carried-${Date.now()}`, signal)
    await openKeeper(a, options)
    await run(a, warns)
    await openKeeper(b, options)
    for (const tab of [a, b]) await write(tab, `/from-${tab.device}`)
    for (const tab of [a, b]) for (const { device } of [a, b]) assert.ok((await paths(tab)).includes(`/from-${device}`))
    assert.deepEqual(await a.evaluate(() => window.warned), [])
  }
  const carrier = await serveSignal(network, 's1')
  await report.check('devices with no path to each other are linked by the signaling server', () => inTwo(meet))
  await report.check('so are Chromium and Firefox', () => inTwo(meet, true))
  await carrier.kill()
  await serveSignal(network, 's1', 0, 10_000, false)
  await report.check('if the server carries no links, they are told that they need a TURN server', () =>
    inTwo(async (a, b) => {
      const options = optionsOf('apart', signal)
      await openKeeper(a, options)
      await run(a, warns)
      openKeeper(b, options).catch(() => undefined)
      await until('the notice NoPath', 60_000, async () => {
        const [warned] = await a.evaluate(() => window.warned)
        return warned === undefined ? 'nothing was printed' : null
      })
    }),
  )
}

/**
 * Devices that reach each other only by a TURN server, with the guide's configuration and
 * credentials.
 */
export async function relay(ground: Ground): Promise<void> {
  const { network, report } = ground
  await serveSignal(network, 's1')
  const home = mkdtempSync(join(tmpdir(), 'tabkeeper-relay-'))
  const host = network.address(RELAY)
  const conf = join(home, 'turnserver.conf')
  writeFileSync(conf, configuration.replace('LONG-RANDOM-SECRET', SECRET))
  const words = `-c ${conf} -v -L ${host} -E ${host} --no-tls --no-dtls --no-cli -l stdout --simple-log --pidfile ${home}/pid --db ${home}/db`
  const [command, args] = network.on(RELAY, 'turnserver', ...words.split(' '))
  const turn = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = new Promise((resolve) => turn.once('exit', resolve))
  let said = ''
  turn.stdout.setEncoding('utf8').on('data', (text: string) => {
    said += text
  })
  const iceServers = await credentials(host, home)
  writeFileSync(join(ground.pages, 'turn-credentials'), JSON.stringify(iceServers))
  const signal = signalUrl(network, 's1')
  const asInTheGuide = `${opens.replace('wss://signal.example.org', signal)}\n window.keeper = keeper`
  const onlyRelays = { ...optionsOf('relayed', signal), iceServers, iceTransportPolicy: 'relay' } as const
  const shapes: readonly [string, boolean, (tab: Tab) => Promise<void>][] = [
    ['devices with no path to each other meet by a TURN server', true, (tab) => run(tab, asInTheGuide)],
    ['devices that are told to use nothing else meet by a TURN server', false, (tab) => openKeeper(tab, onlyRelays)],
  ]
  try {
    await until('a TURN server', 10_000, async () => (said.includes('listener') ? null : said))
    for (const [name, isCut, open] of shapes)
      await report.check(name, async () => {
        const told = said.length
        if (isCut) network.cut('d1', 'd2')
        try {
          await withChromiums(ground, ['d1', 'd2'], async (devices) => {
            const tabs = await Promise.all(devices.map((device) => device.open()))
            await Promise.all(tabs.map(open))
            for (const tab of tabs) await write(tab, `/from-${tab.device}`)
            for (const tab of tabs)
              for (const { device } of tabs) assert.ok((await paths(tab)).includes(`/from-${device}`))
            await settled(tabs, 1)
          })
        } finally {
          network.heal()
        }
        assert.match(said.slice(told), /CREATE_PERMISSION processed, success|CHANNEL_BIND processed, success/)
      })
  } finally {
    turn.kill('SIGKILL')
    await ended
    rmSync(home, { recursive: true, force: true })
  }
}
