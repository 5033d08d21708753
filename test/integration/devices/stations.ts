import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Network } from './network.ts'

const PAGES_PORT = 8080
const SIGNAL_PORT = 8787

/** The process of a server on a device. */
export class Station {
  readonly #process: ChildProcess
  readonly #ended: Promise<unknown>
  #granted = 0

  static async start(network: Network, device: string, args: readonly string[]): Promise<Station> {
    const script = fileURLToPath(new URL('./station.ts', import.meta.url))
    const [command, words] = network.on(device, process.execPath, script, ...args)
    const child = spawn(command, words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    const station = new Station(child)
    await new Promise<void>((resolve, reject) => {
      child.once('message', () => resolve())
      child.once('exit', () => reject(new Error(`The server ${args[0]} ended at once.`)))
    })
    return station
  }

  private constructor(child: ChildProcess) {
    this.#process = child
    this.#ended = new Promise((resolve) => child.once('exit', resolve))
    child.on('message', ({ granted }: { readonly granted: number }) => {
      this.#granted = granted
    })
  }

  /** How often it has let a page begin an ensemble. */
  get granted(): number {
    return this.#granted
  }

  async kill(): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.#ended
  }
}

export const servePages = async (network: Network, device: string, directory: string): Promise<string> => {
  const host = network.address(device)
  await Station.start(network, device, ['pages', directory, host, String(PAGES_PORT), String(SIGNAL_PORT)])
  return `http://${host}:${PAGES_PORT}`
}

export const signalUrl = (network: Network, device: string): string => `ws://${network.address(device)}:${SIGNAL_PORT}/`

const signals = new Set<Station>()

/**
 * `youth`, `lease`: milliseconds, as in the server's options. `links`: does it carry links between
 * pages that find no way to each other? `keep`: the folder in which it keeps their data.
 */
export async function serveSignal(
  network: Network,
  device: string,
  youth = 0,
  lease = 10_000,
  links = true,
  keep?: string,
): Promise<Station> {
  const numbers = [SIGNAL_PORT, youth, lease].map(String)
  const args = [
    'signal',
    network.address(device),
    ...numbers,
    links ? 'links' : 'signals',
    ...(keep === undefined ? [] : [keep]),
  ]
  const station = await Station.start(network, device, args)
  signals.add(station)
  return station
}

/** Ends the signaling servers that still run after a part has failed. */
export async function killSignals(): Promise<void> {
  for (const station of signals) await station.kill()
  signals.clear()
}
