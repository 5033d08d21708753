// The command `tabkeeper proxy`.
import { readSettings } from '../../server/settings/settings.ts'
import { variableIn } from '../../server/settings/sources.ts'
import { addressFrom, fromFlags, interrupted, needed, parse, printWarning } from '../arguments.ts'
import { formatAddress } from '../net/address.ts'
import { readAddress, readServers } from '../settings.ts'
import { type ProxyOptions, WebSocketProxy } from './proxy.ts'
import { demandChoice, PROXY_READERS } from './settings.ts'

const FLAGS = {
  listen: { type: 'string' },
  zookeeper: { type: 'string', multiple: true },
  origin: { type: 'string', multiple: true },
  token: { type: 'string' },
  'connections-per-address': { type: 'string' },
  'address-header': { type: 'string' },
  'frame-bytes': { type: 'string' },
  'bytes-per-second': { type: 'string' },
} as const

export async function proxy(args: readonly string[]): Promise<number> {
  const options = proxyOptionsOf(args)
  if (options.token === undefined && variableIn(process.env, 'TABKEEPER_TOKEN') !== undefined)
    printWarning('This proxy demands no token. TABKEEPER_TOKEN is for the signaling server: pass --token.')
  const started = await WebSocketProxy.start({ ...options, notice: printWarning })
  process.stdout.write(`serving pages at ws://${formatAddress(started.address)}\n`)
  await interrupted()
  await started.close()
  return 0
}

/** Builds the proxy's options from flags. An error names the flag that has the bad value. */
export function proxyOptionsOf(args: readonly string[]): ProxyOptions {
  const flags = fromFlags(parse(args, FLAGS).values)
  const listen = readAddress(needed(flags('listen')))
  const zookeeper = readServers(needed(flags('zookeeper')))
  const source = (option: string) => flags(option === 'frameBytesMax' ? 'frameBytes' : option)
  const settings = readSettings(PROXY_READERS, source, printWarning)
  demandChoice(source)
  return { listen, zookeeper, origins: ['*'], ...settings, ...addressFrom(flags('addressHeader')) }
}
