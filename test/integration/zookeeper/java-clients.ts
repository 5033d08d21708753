import { deepEqual } from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { Report } from '../../fixtures/report.ts'
import { CLASS_PATH } from './requirements.ts'
import { folder, freePort, HOST, startApache, startGateway } from './servers.ts'

const SOURCES = join(dirname(fileURLToPath(import.meta.url)), 'java')
const PATIENCE_MS = 120_000

/** Programs in Java must print and log the same on a gateway as on Apache ZooKeeper. */
export async function javaClients(report: Report): Promise<void> {
  const apache = await startApache()
  const alone = await startGateway(folder(), await freePort())
  const signal = await SignalServer.start({ listen: { host: HOST, port: 0 } })
  const member = await Gateway.start({
    listen: { host: HOST, port: 0 },
    data: folder(),
    ensemble: { name: 'java', secret: 'of java', signal: [`ws://${HOST}:${signal.address.port}`], create: 'always' },
  })
  const gateways = { 'a gateway': alone.port, 'a gateway that is a member': member.address.port }
  try {
    for (const [program, what] of Object.entries(PROGRAMS)) {
      const expected = await run(program, apache.port)
      for (const [server, port] of Object.entries(gateways)) {
        await report.check(`${what}: the same on ${server} as on ZooKeeper`, async () => {
          const { printed, errors } = await run(program, port)
          deepEqual(printed, expected.printed)
          deepEqual(errors, expected.errors)
        })
      }
    }
  } finally {
    await member.close()
    await Promise.all([signal.close(), alone.kill(), apache.kill()])
  }
}

const PROGRAMS = {
  CuratorProgram: 'Curator connects, reads and writes',
  JaasProgram: 'a client with a JAAS section gives up SASL',
  RootProgram: 'operations on / within a transaction',
}

interface Told {
  readonly printed: readonly string[]
  /**
   * The errors in a program's log, without numbers, each once. Warnings depend on timing, and are
   * left out.
   */
  readonly errors: readonly string[]
}

async function run(program: string, port: number): Promise<Told> {
  const java = spawn(
    'java',
    ['-XX:TieredStopAtLevel=1', '-cp', CLASS_PATH, join(SOURCES, `${program}.java`), `${HOST}:${port}`],
    {
      stdio: ['ignore', 'pipe', 'pipe'],
    },
  )
  let [printed, logged] = ['', '']
  java.stdout.on('data', (chunk) => {
    printed += chunk
  })
  java.stderr.on('data', (chunk) => {
    logged += chunk
  })
  const late = setTimeout(() => java.kill('SIGKILL'), PATIENCE_MS)
  const code = await new Promise((resolve) => java.once('close', resolve))
  clearTimeout(late)
  if (code !== 0) throw new Error(`${program} ended with ${code}\n${printed}${logged}`)
  const errors = logged.split('\n').filter((line) => line.includes(' ERROR '))
  if (printed === '') throw new Error(`${program} printed nothing\n${logged}`)
  return { printed: lines(printed), errors: [...new Set(errors.map(withoutNumbers))].sort() }
}

const lines = (text: string): string[] => text.split('\n').filter((line) => line !== '')
const withoutNumbers = (line: string): string => line.replace(/0x[0-9a-f]+|\d+/g, 'N')
