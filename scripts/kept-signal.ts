// The signaling server of the examples, under `npm start` and `npx vite examples`. It keeps the
// logs and has the vote, so a browser can work without the devices that it has invited.
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { attachSignal } from '../src/node/signal/server.ts'

/**
 * Returns the folder for a port. A browser has separate data for each port too, so it always meets
 * the same store, and servers that run side by side do not share one.
 */
export const folderOf = (port: number): string => fileURLToPath(new URL(`../.signal/${port}`, import.meta.url))

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-signal-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/**
 * Adds the signaling server at `/signal` once `server` listens. If `requestedPort` is 0, the store
 * is temporary, because no browser returns to a random port.
 */
export function attachKeptSignal(server: Server, requestedPort: number | undefined): void {
  server.once('listening', () => {
    const folder = requestedPort === 0 ? temporaryFolder() : folderOf((server.address() as AddressInfo).port)
    // The marker is written last, so a first start that was interrupted is repeated.
    const marker = join(folder, 'initialized')
    const signal = attachSignal(server, {
      path: '/signal',
      keep: join(folder, 'store'),
      firstStart: !existsSync(marker),
    })
    signal.ready
      .then(() => writeFileSync(marker, ''))
      .catch(() => console.error(`The examples cannot use ${folder} yet. If it is damaged, delete it and restart.`))
    server.once('close', () => signal.close())
  })
}
