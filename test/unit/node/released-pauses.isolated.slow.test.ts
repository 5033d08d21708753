// A visitor comes after a pause, with released servers and members. The server's reply `stored` has
// the field `idle` since 0.9, and a session ends early only if server and visitor both know it.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { abandonedAfter } from '../../../src/base/hold-timeouts.ts'
import { Keeper } from '../../../src/index.ts'
import { nodeHost, SignalServer } from '../../../src/node/index.ts'
import { Relay } from '../../browser/relay.ts'
import { cliOf, HAS_HISTORY, importBuilt } from '../../fixtures/releases/built.ts'
import { RECENT_RELEASES, type Release } from '../../fixtures/releases/releases.ts'
import { Command } from './command.ts'
import { HERE, SECRET } from './networked-devices.ts'
import { closedLater, folder, PATIENCE } from './node-devices.ts'

type Build = Release | 'today'
type Builds = Readonly<Record<'server' | 'leaver' | 'visitor', Build>>

const TODAY = { Keeper, nodeHost }
const SESSION_TIMEOUT = 10_000

/** Starts a signaling server that stores logs, and resolves with its port. */
async function serverOf(build: Build): Promise<number> {
  const keep = folder()
  if (build === 'today')
    return closedLater(await SignalServer.start({ listen: HERE, keep, firstStart: true })).address.port
  const args = ['signal', '--listen', `${HERE.host}:0`, '--keep', keep, '--first-start']
  const server = new Command(args, { cli: cliOf(build) })
  onTestFinished(async () => {
    server.kill('SIGKILL')
    await server.exit
  })
  return Number(await server.waitFor(/ws:\/\/127\.0\.0\.1:(\d+)/))
}

async function memberOf(build: Build, url: string, create: 'always' | 'never'): Promise<Keeper> {
  const library = build === 'today' ? TODAY : await importBuilt<typeof TODAY>(build, 'node.js')
  const host = await library.nodeHost({ data: folder(), webRtc: false })
  const terms = { ensemble: 'board', signaling: [url], secret: SECRET, sessionTimeout: SESSION_TIMEOUT, create }
  return closedLater(await library.Keeper.open({ ...terms, host, onNotice: () => undefined }))
}

/** Resolves with true if the visitor finds the session of the member that has left. */
async function findsLeaver(builds: Builds): Promise<boolean> {
  const port = await serverOf(builds.server)
  const network = closedLater(await Relay.to(port))
  const leaver = await memberOf(builds.leaver, network.url, 'always')
  const serverVotes = async (): Promise<boolean> => {
    const { voters, replica, joint } = await leaver.inspect()
    return !joint && !voters.includes(replica)
  }
  await expect.poll(serverVotes, PATIENCE).toBe(true)
  await leaver.create('/leaver', '', { mode: 'ephemeral' })
  const hold = await leaver.locks.acquire('card')
  network.mode = 'refuse'
  network.reset()
  await sleep(abandonedAfter(SESSION_TIMEOUT) + 1000)
  expect(hold.signal.aborted).toBe(true)

  const visitor = await memberOf(builds.visitor, `ws://${HERE.host}:${port}/`, 'never')
  await visitor.create('/visitor')
  const isFound = (await visitor.exists('/leaver')) !== null
  await visitor.locks.request('card', () => visitor.create('/edited'))
  return isFound
}

test.skipIf(!HAS_HISTORY)(
  "a visitor gets an abandoned lock, and waits unless it and the server are today's",
  async () => {
    const cases = RECENT_RELEASES.flatMap((release): (Builds & { isFound: boolean })[] => [
      { server: release, leaver: 'today', visitor: 'today', isFound: true },
      { server: 'today', leaver: 'today', visitor: release, isFound: true },
      { server: 'today', leaver: release, visitor: 'today', isFound: false },
    ])
    // The cases run concurrently, because each mostly waits.
    expect(await Promise.all(cases.map(async (one) => ({ ...one, isFound: await findsLeaver(one) })))).toEqual(cases)
  },
)
