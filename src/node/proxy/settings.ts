// The settings that the proxy's command and its class share.
import { amountReader, COUNT, readOrigins, readSize, readToken } from '../../server/settings/readers.ts'
import type { Readers } from '../../server/settings/settings.ts'
import { refuseSetting, type Source } from '../../server/settings/sources.ts'

interface ProxySettings {
  readonly origins: readonly string[]
  readonly token: string
  readonly connectionsPerAddress: number
  readonly frameBytesMax: number
  readonly bytesPerSecond: number
}

export const PROXY_READERS: Readers<ProxySettings> = {
  origins: readOrigins,
  token: readToken,
  connectionsPerAddress: amountReader(COUNT, 'refused'),
  frameBytesMax: readSize,
  bytesPerSecond: readSize,
}

/**
 * Throws BadArguments unless the settings say who may connect. Browsers let a page of any site open
 * a WebSocket, even to loopback, and a ZooKeeper client can change every node without an ACL.
 */
export function demandChoice(source: Source): void {
  const origins = source('origins')
  const token = source('token')
  if (origins.value !== undefined || token.value !== undefined) return
  const everyone = origins.isText ? `${origins.name} '*'` : `${origins.name}: ['*']`
  throw refuseSetting(
    origins,
    `or ${token.name} is needed, or pages of every site could read and change your data. To allow that, pass ${everyone}`,
  )
}
