import { checkAmount, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import type { Address } from '../net/address.ts'
import type { GrantTerms } from './grants.ts'
import type { SignalOptions } from './hub.ts'

const SIGNAL: WrongNames<SignalOptions> = {
  path: 'url',
  origins: 'origin cors allowedOrigins',
  token: 'secret password',
  authorize: 'auth verifyClient',
  addressOf: 'ip clientAddress',
  connectionsPerAddress: 'perAddress maxPerAddress',
  connectionsMax: 'maxConnections',
  messagesPerSecond: 'rate rateLimit',
  messageBytesMax: 'maxPayload frameBytesMax',
  linkBytesPerSecond: 'bytesPerSecond links',
  topicsPerConnection: 'topicsMax maxTopics',
  heartbeat: 'pingInterval keepAlive',
  data: 'directory dir memory',
  keep: 'store folder storage',
  keepBytes: 'keepBytesMax storageBytes',
  keepBytesPerEnsemble: 'bytesPerEnsemble',
  keepDays: 'expire maxAge retention',
  firstStart: 'first fresh',
  notice: 'onNotice log',
  founding: 'grants',
}
const FOUNDING: WrongNames<GrantTerms> = { youth: 'grace', lease: 'ttl', keep: 'remember', topicsMax: 'maxTopics' }
const SERVER: WrongNames<SignalOptions & { readonly listen: Address }> = { ...SIGNAL, listen: 'address port host' }

/** The longest delay of a timer, milliseconds. */
const TIMER_MAX = 2 ** 31 - 1

/**
 * Throws BadArguments. `hasServer`: signaling is attached to an existing HTTP server, so there is
 * no `listen`.
 */
export function checkSignalOptions(options: SignalOptions, hasServer: boolean): void {
  checkOptions(options, hasServer ? SIGNAL : SERVER)
  const { path, authorize, addressOf, data, keep, firstStart, notice, founding } = options
  if (path !== undefined && (typeof path !== 'string' || !path.startsWith('/')))
    throw refuse('path', 'must start with /')
  if (authorize !== undefined && typeof authorize !== 'function') throw refuse('authorize', 'must be a function')
  if (addressOf !== undefined && typeof addressOf !== 'function') throw refuse('addressOf', 'must be a function')
  if (data !== undefined && (typeof data !== 'string' || data === '')) throw refuse('data', 'must be a directory')
  if (keep !== undefined && (typeof keep !== 'string' || keep === '')) throw refuse('keep', 'must be a directory')
  for (const name of ['keepBytes', 'keepBytesPerEnsemble', 'keepDays'] as const) {
    checkAmount(options[name], name)
    if (options[name] !== undefined && keep === undefined) throw refuse(name, 'needs `keep`, a directory')
  }
  if (firstStart !== undefined && typeof firstStart !== 'boolean') throw refuse('firstStart', 'must be true or false')
  if (notice !== undefined && typeof notice !== 'function') throw refuse('notice', 'must be a function')
  for (const name of [
    'connectionsPerAddress',
    'connectionsMax',
    'messagesPerSecond',
    'messageBytesMax',
    'topicsPerConnection',
  ] as const)
    checkAmount(options[name], name)
  checkAmount(options.linkBytesPerSecond, 'linkBytesPerSecond', 0)
  checkAmount(options.heartbeat, 'heartbeat', 1, TIMER_MAX)
  if (founding === undefined) return
  checkOptions(founding, FOUNDING, 'founding')
  for (const name of ['youth', 'lease', 'keep', 'topicsMax'] as const) checkAmount(founding[name], `founding.${name}`)
}
