import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { Client } from '../src/client/client.ts'
import { nodeClock } from '../src/node/gateway/node-platform.ts'
import { connectTcp } from '../src/node/net/tcp-pipe.ts'
import { endProcess } from '../test/fixtures/end-process.ts'
import { freePorts, HOST } from '../test/fixtures/free-ports.ts'
import { answersOf, JAR, startServer, startThreeServers, versionIn } from '../test/fixtures/zookeeper-servers.ts'
import type { Contender } from './contest.ts'
import { measure, prepare } from './workload.ts'

/**
 * Starts three Apache ZooKeeper servers on free loopback ports. The client uses a follower. Prints
 * why and returns null if ZooKeeper or Java is missing.
 */
export async function startZooKeeper(): Promise<Contender | null> {
  if (!installed()) return null
  const { clientPorts, roles, version, stop: stopServers } = await startThreeServers()
  let client: Client | null = null
  const stop = async () => {
    await client?.close()
    await stopServers()
  }
  try {
    const connected = await connectClient(clientPorts[roles.indexOf('follower')] ?? 0)
    client = connected
    return {
      name: 'ZooKeeper, 3 servers',
      version: `ZooKeeper ${version}`,
      async run(workload) {
        await prepare(connected, workload.size)
        return await measure(connected, workload)
      },
      stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

/**
 * Starts one server with its data in `home`, which the caller removes. Prints why and returns null
 * if ZooKeeper or Java is missing.
 */
export async function startSingle(home: string): Promise<{
  readonly client: Client
  readonly pid: number
  readonly version: string
  stop(): Promise<void>
} | null> {
  if (!installed()) return null
  const [port = 0] = await freePorts(1)
  const server = startServer(home, 1, port, '', '4g')
  try {
    const [text = ''] = await answersOf([port], /^Mode: standalone$/m)
    const client = await connectClient(port)
    return {
      client,
      pid: server.pid ?? 0,
      version: versionIn(text),
      stop: () => client.close().then(() => endProcess(server, 'SIGKILL')),
    }
  } catch (error) {
    await endProcess(server, 'SIGKILL')
    throw error
  }
}

export function installed(): boolean {
  if (existsSync(JAR) && hasJava()) return true
  console.log(
    `Apache ZooKeeper (${JAR}) or Java is missing (Debian: apt-get install zookeeper), so nothing is compared with it.`,
  )
  return false
}

async function connectClient(port: number): Promise<Client> {
  const client = Client.connect(() => connectTcp(HOST, port), {
    clock: nodeClock,
    random: Math.random,
    sessionTimeout: 20_000,
  })
  await client.connected()
  return client
}

function hasJava(): boolean {
  try {
    execFileSync('java', ['-version'], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}
