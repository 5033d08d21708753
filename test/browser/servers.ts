import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { cliOf } from '../fixtures/releases/built.ts'
import type { Release } from '../fixtures/releases/releases.ts'
import { Command } from '../unit/node/command.ts'
import { test as base } from './fixtures.ts'
import { skipWithoutHistory } from './released-pages.ts'

export const HERE = { host: '127.0.0.1', port: 0 }

/** Servers that end with the test. */
export interface Servers {
  /** An empty folder, which is deleted after the test. */
  readonly folder: string
  /** Starts a signaling server that stores nothing, and returns its address. */
  signal(): Promise<string>
  /** Runs the command `tabkeeper` of a release, or of today's sources. */
  command(release: Release | 'today', args: readonly string[], env?: Record<string, string>): Command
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
        command(release, args, env = {}) {
          if (release !== 'today') skipWithoutHistory()
          const command = new Command(args, release === 'today' ? { env } : { env, cli: cliOf(release) })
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
