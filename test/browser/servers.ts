import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { Command } from '../unit/node/command.ts'
import { test as base } from './fixtures.ts'

export const HERE = { host: '127.0.0.1', port: 0 }

/** Servers that end with the test. */
export interface Servers {
  /** An empty folder, which is deleted after the test. */
  readonly folder: string
  /** Starts a signaling server that stores nothing, and returns its address. */
  signal(): Promise<string>
  /** Runs the command `tabkeeper`. */
  command(args: readonly string[], env?: Record<string, string>): Command
}

export const test = base.extend<{ readonly servers: Servers }>({
  // An automatic fixture is set up before the pages, so the servers outlive them.
  servers: [
    async ({ complaints }, use) => {
      const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-servers-'))
      const signals: SignalServer[] = []
      const commands: Command[] = []
      await use({
        folder,
        async signal() {
          const server = await SignalServer.start({ listen: HERE, founding: { youth: 0 } })
          signals.push(server)
          return `ws://127.0.0.1:${server.address.port}/`
        },
        command(args, env = {}) {
          const command = new Command(args, { env })
          commands.push(command)
          return command
        },
      })
      for (const command of commands) command.kill('SIGKILL')
      await Promise.all([...commands.map(({ exit }) => exit), ...signals.map((server) => server.close())])
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
      // Pages report each server that a test has stopped.
      const others = complaints.filter((one) => !one.includes('WebSocket connection to'))
      complaints.splice(0, complaints.length, ...others)
    },
    { auto: true },
  ],
})
