import { RELEASE } from '../base/build.ts'
import { KeeperError } from '../base/errors.ts'
import { variableIn } from '../server/settings/sources.ts'
import { addressFrom, interrupted, needed, parse, positive, refuse } from './arguments.ts'
import { Gateway, type GatewayOptions } from './gateway/gateway.ts'
import { formatAddress, parseAddress, parseAddresses } from './net/address.ts'
import { WebSocketProxy } from './proxy/proxy.ts'
import { runShell } from './shell/shell.ts'
import { backup, init, listOrDelete, signal } from './signal/commands.ts'
import { usage } from './usage.ts'
import { work } from './work/work.ts'

/**
 * Runs a subcommand of `tabkeeper` to completion, and resolves with the exit code. Rejects with
 * BadArguments, which names the bad argument, or with the error that ended the command.
 */
export async function runCommand(args: readonly string[]): Promise<number> {
  const [command, ...rest] = args
  // In `tabkeeper shell ls -h`, the `-h` belongs to `ls`, so look only at what precedes `ls`.
  const own = command === 'shell' ? rest.slice(0, commandAt(rest)) : rest
  if (own.some((arg) => /^(-h|--help)$/.test(arg))) {
    process.stdout.write(usage(command))
    return 0
  }
  switch (command) {
    case 'work':
      return work(rest)
    case 'gateway':
      return gateway(rest)
    case 'proxy':
      return proxy(rest)
    case 'signal':
      return signal(rest)
    case 'init':
      return init(rest)
    case 'list':
    case 'delete':
      return listOrDelete(command, rest)
    case 'backup':
      return backup(rest)
    case 'shell':
      return shell(rest)
    case '--version':
    case '-v':
      process.stdout.write(`${RELEASE}\n`)
      return 0
    case '--help':
    case '-h':
    case undefined:
      process.stdout.write(usage())
      return command === undefined ? 2 : 0
    default:
      throw refuse(
        command,
        'is no command: there are work, gateway, proxy, signal, init, list, delete, backup and shell (tabkeeper --help)',
      )
  }
}

async function gateway(args: readonly string[]): Promise<number> {
  const {
    listen,
    data,
    super: superDigest,
    'enforce-quota': enforceQuota,
    ...ensemble
  } = parse(args, {
    listen: { type: 'string' },
    data: { type: 'string' },
    super: { type: 'string' },
    'enforce-quota': { type: 'boolean' },
    ensemble: { type: 'string' },
    secret: { type: 'string' },
    'secret-bytes': { type: 'string' },
    signal: { type: 'string', multiple: true },
    create: { type: 'string' },
    ice: { type: 'string', multiple: true },
    voters: { type: 'string' },
  }).values
  const abort = new AbortController()
  const stopped = interrupted().finally(() => abort.abort())
  if (superDigest !== undefined && !/^[^:]+:[A-Za-z0-9+/]{27}=$/.test(superDigest))
    throw refuse('--super', 'must be USER:HASH, the hash as in a digest ACL')
  const starting = Gateway.start({
    listen: parseAddress(needed(listen, '--listen'), '--listen'),
    data: needed(data, '--data'),
    enforceQuota: enforceQuota ?? false,
    ...(superDigest === undefined ? {} : { superDigest }),
    ...memberOf(ensemble),
    abort: abort.signal,
    notice: (message) => void process.stderr.write(`${message}\n`),
  })
  const started = await starting.catch((error: unknown) => {
    // The user interrupted the startup, which is not a failure.
    if (abort.signal.aborted && error instanceof KeeperError && error.code === 'Aborted') return null
    throw error
  })
  if (started === null) return 0
  process.stdout.write(`serving ZooKeeper clients at ${formatAddress(started.address)}\n`)
  const why = await Promise.race([started.ended, stopped])
  // Close even if the replica has stopped by itself, or the open port would keep the process alive.
  await started.close()
  if (why instanceof KeeperError) throw why
  return 0
}

interface EnsembleArguments {
  readonly ensemble?: string
  readonly secret?: string
  readonly 'secret-bytes'?: string
  readonly signal?: readonly string[]
  readonly create?: string
  readonly ice?: readonly string[]
  readonly voters?: string
}

/** Converts the flags that make a gateway a member of an ensemble of pages into its options. */
function memberOf(given: EnsembleArguments): Pick<GatewayOptions, 'ensemble'> {
  const { ensemble: name, signal, create = 'never', ice, voters = '3' } = given
  if (name === undefined) {
    const [other] = Object.keys(given)
    if (other !== undefined) throw refuse(`--${other}`, 'needs --ensemble')
    return {}
  }
  const secret = secretOf(given)
  if (signal === undefined) throw refuse('--signal', 'is missing')
  if (create !== 'always' && create !== 'never') throw refuse('--create', 'must be always or never')
  if (voters !== '1' && voters !== '3' && voters !== '5') throw refuse('--voters', 'must be 1, 3 or 5')
  // Without --ice, the gateway uses the servers that the signaling server announces.
  const own = ice && { iceServers: ice.map((urls) => ({ urls })) }
  return { ensemble: { name, secret, signal, create, ...own, voters: Number(voters) as 1 | 3 | 5 } }
}

/** Returns the ensemble's secret. Arguments take precedence over environment variables. */
function secretOf(given: EnsembleArguments): string | Uint8Array {
  const variable = (name: string): string | undefined => variableIn(process.env, name)?.toString()
  const isGiven = given.secret !== undefined || given['secret-bytes'] !== undefined
  const secret = isGiven ? given.secret : variable('TABKEEPER_SECRET')
  const bytes = isGiven ? given['secret-bytes'] : variable('TABKEEPER_SECRET_BYTES')
  if (bytes === undefined || bytes === '') return needed(secret, '--secret')
  if (secret !== undefined && secret !== '') throw refuse('--secret-bytes', 'does not go with a password')
  if (!/^[A-Za-z0-9+/_-]+={0,2}$/.test(bytes)) throw refuse('--secret-bytes', 'must be base64')
  return Buffer.from(bytes, 'base64')
}

async function proxy(args: readonly string[]): Promise<number> {
  const { values } = parse(args, {
    listen: { type: 'string' },
    zookeeper: { type: 'string' },
    origin: { type: 'string', multiple: true },
    token: { type: 'string' },
    'connections-per-address': { type: 'string' },
    'address-header': { type: 'string' },
    'frame-bytes': { type: 'string' },
    'bytes-per-second': { type: 'string' },
  })
  const limits = {
    ...limit('connectionsPerAddress', values['connections-per-address'], '--connections-per-address'),
    ...limit('frameBytesMax', values['frame-bytes'], '--frame-bytes'),
    ...limit('bytesPerSecond', values['bytes-per-second'], '--bytes-per-second'),
  }
  const started = await WebSocketProxy.start({
    listen: parseAddress(needed(values.listen, '--listen'), '--listen'),
    zookeeper: parseAddresses(needed(values.zookeeper, '--zookeeper'), '--zookeeper', 2181),
    ...(values.origin === undefined ? {} : { origins: values.origin }),
    ...(values.token === undefined ? {} : { token: values.token }),
    ...addressFrom(values['address-header']),
    ...limits,
    notice: (message) => void process.stderr.write(`${message}\n`),
  })
  process.stdout.write(`serving pages at ws://${formatAddress(started.address)}\n`)
  await interrupted()
  await started.close()
  return 0
}

async function shell(args: readonly string[]): Promise<number> {
  const { values, positionals } = parseShell(args)
  const timeout = values.timeout === undefined ? undefined : positive(values.timeout, '--timeout')
  return runShell({
    server: parseAddress(values.server ?? '127.0.0.1:2181', '--server', 2181),
    ...(timeout === undefined ? {} : { timeout }),
    command: positionals,
    input: process.stdin,
    output: process.stdout,
    notice: (message) => void process.stderr.write(`${message}\n`),
  })
}

/** Splits the shell's own options from the command to run (such as `ls /`) and its arguments. */
function parseShell(args: readonly string[]) {
  const at = commandAt(args)
  const { values } = parse(args.slice(0, at), { server: { type: 'string', short: 's' }, timeout: { type: 'string' } })
  return { values, positionals: args.slice(at) }
}

/** Returns the index at which the shell's command begins, after the shell's own options. */
function commandAt(args: readonly string[]): number {
  const at = args.findIndex((arg, i) => !arg.startsWith('-') && !/^(-s|--server|--timeout)$/.test(args[i - 1] ?? ''))
  return at === -1 ? args.length : at
}

function limit<K extends string>(name: K, text: string | undefined, argument: string): { readonly [P in K]?: number } {
  if (text === undefined) return {}
  const value = /^(unlimited|infinity)$/i.test(text) ? Number.POSITIVE_INFINITY : positive(text, argument)
  return { [name]: value } as Record<K, number>
}
