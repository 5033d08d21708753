import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'

export const HOST = '127.0.0.1'

/**
 * These ports lie below the ephemeral range. The system would give an ephemeral port to any other
 * socket before its server has started, or while that restarts.
 */
const RANGE = [11_000, 32_768] as const
const ATTEMPTS_MAX = 100
const tried = new Set<number>()

const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false))
    server.listen(port, HOST, () => server.close(() => resolve(true)))
  })

/** Resolves with a free port of the loopback address, which no earlier call has returned. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(...RANGE)
    if (tried.has(port)) continue
    tried.add(port)
    if (await isFree(port)) return port
  }
  throw new Error(`None of ${ATTEMPTS_MAX} random ports of ${HOST} was free.`)
}

export const freePorts = (count: number): Promise<number[]> => Promise.all(Array.from({ length: count }, freePort))
