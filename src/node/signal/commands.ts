// The commands of the signaling server: `signal` runs it, and `init`, `list`, `delete` and `backup`
// manage its store. `keep` is the location of that store (a folder or a PostgreSQL URL), which
// holds the encrypted logs of ensembles. `data` is a folder that only records which ensembles
// exist. The `founding` options govern which page may create an ensemble.
import { routeOf } from '../../member/signaling-setup.ts'
import { GRANT_TERMS, WHOLE } from '../../server/bootstrap.ts'
import { Hub } from '../../server/hub.ts'
import { DEFAULT_LIMITS, flagOf, LIMIT_NAMES, variableOf } from '../../server/limits.ts'
import type { StoreEntry } from '../../server/store.ts'
import { addressFrom, type Flags, interrupted, needed, parse, positive, refuse } from '../arguments.ts'
import { type Address, formatAddress, parseAddress } from '../net/address.ts'
import { logLine } from '../net/http-server.ts'
import { isPostgresUrl } from '../stores/node-store.ts'
import { ServerStores } from '../stores/server-stores.ts'
import { type Admin, type LogFilter, localAdmin } from './admin.ts'
import { remoteAdmin } from './admin-port.ts'
import { isOtherUrl, type SignalOptions } from './options.ts'
import { SignalServer } from './server.ts'

const NUMBERS = [...LIMIT_NAMES, 'heartbeat', 'openTimeout']
const FOUNDING = Object.keys(GRANT_TERMS)
const MAY_BE_ZERO = ['link-bytes-per-second', 'open-timeout', 'founding-youth']
const TEXTS = ['listen', 'path', 'token', 'data', 'keep', 'addressHeader']

const FLAGS: Flags = {
  ...Object.fromEntries(
    [...TEXTS, ...NUMBERS, ...FOUNDING.map((name) => `founding.${name}`)].map((name) => [
      flagOf(name),
      { type: 'string' },
    ]),
  ),
  origin: { type: 'string', multiple: true },
  'first-start': { type: 'boolean' },
}

const OPEN_TIMEOUT = 30_000
const PROGRESS_EVERY = 2000

/**
 * Reads an environment variable. An empty one counts as unset, because many hosting platforms unset
 * a variable by emptying it.
 */
const variable = (name: string): string | undefined => process.env[name] || undefined

/**
 * Builds the server's options from flags and environment variables. Flags take precedence. An error
 * names the flag or variable that supplied the bad value.
 */
export function signalOptionsOf(args: readonly string[]): SignalOptions & { readonly listen: Address } {
  const { values } = parse(args, FLAGS)
  const nameOf = (flag: string): string =>
    values[flag] === undefined && variable(variableOf(flag)) !== undefined ? variableOf(flag) : `--${flag}`
  const text = (flag: string): string | undefined => values[flag]?.toString() ?? variable(variableOf(flag))
  const numbers = (names: readonly string[], prefix = ''): Record<string, number> =>
    Object.fromEntries(
      names.flatMap((name) => {
        const flag = prefix + flagOf(name)
        const given = text(flag)
        if (given !== undefined && flag.startsWith('keep-') && text('keep') === undefined)
          throw refuse(nameOf(flag), 'needs --keep DIR')
        return given === undefined ? [] : [[name, positive(given, nameOf(flag), MAY_BE_ZERO.includes(flag) ? 0 : 1)]]
      }),
    )
  const [path, token, data, keep, origins] = ['path', 'token', 'data', 'keep', 'origin'].map(text)
  // For these variables, empty does not count as unset, but is an error. If the hosting platform
  // failed to fill one in, the server would otherwise run unprotected, or without its data.
  for (const flag of ['token', 'keep', 'origin'])
    if (process.env[variableOf(flag)] === '' && values[flag] === undefined)
      throw refuse(variableOf(flag), 'is empty: give it a value, or unset it to run without')
  const firstStart = text('first-start') ?? 'false'
  if (!/^(true|false|1|0)$/.test(firstStart)) throw refuse(nameOf('first-start'), 'must be true or false')
  if (path !== undefined && !path.startsWith('/')) throw refuse(nameOf('path'), 'must begin with /')
  return {
    listen: listenAddress(text('listen'), nameOf('listen')),
    ...(path !== undefined && { path }),
    ...(origins !== undefined && { origins: origins.split(',').map((one) => one.trim()) }),
    ...(token !== undefined && { token }),
    ...(data !== undefined && { data: needed(data, '--data') }),
    ...(keep !== undefined && { keep: placeOf(keep, nameOf('keep')) }),
    ...addressFrom(text('address-header'), nameOf('address-header')),
    openTimeout: OPEN_TIMEOUT,
    ...numbers(NUMBERS),
    founding: numbers(FOUNDING, 'founding-'),
    firstStart: firstStart === 'true' || firstStart === '1',
  }
}

function listenAddress(given: string | undefined, name: string): Address {
  const port = variable('PORT')
  if (given !== undefined || port === undefined) return parseAddress(needed(given, name), name)
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535) throw refuse('PORT', 'must be a whole number up to 65535')
  return { host: '0.0.0.0', port: Number(port) }
}

function placeOf(given: string | undefined, name: string): string {
  const place = needed(given, name)
  if (isOtherUrl(place)) throw refuse(name, 'must be a directory or a postgres:// URL')
  return place
}

export async function signal(args: readonly string[]): Promise<number> {
  const options = signalOptionsOf(args)
  const started = await SignalServer.start(options)
  const stopped = interrupted()
  process.stdout.write(`introducing pages at ws://${formatAddress(started.address)}${options.path ?? ''}\n`)
  if (started.pause > 0) logLine(pauseNotice(started.pause, options.data ?? options.keep))
  await stopped
  await started.close()
  return 0
}

const pauseNotice = (ms: number, data: string | undefined): string =>
  `For ${Math.ceil(ms / 1000)} s no page may create an ensemble, while members report the existing ones. ` +
  'If none exists yet, start with --first-start. ' +
  `${data === undefined ? 'With --data DIR it remembers, and' : 'From then on'} a restart needs no pause.`

/**
 * Parses the flags and the store locations ("places") of an admin command: STORE, which may come
 * from the environment instead, and then one for each name in `more`.
 */
function parsePlaces<const Options extends Flags>(args: readonly string[], flags: Options, ...more: string[]) {
  const { values, positionals } = parse(args, flags, true)
  const extra = positionals[more.length + 1]
  if (extra !== undefined) throw refuse(`argument ${more.length + 2}`, 'is one too many')
  const inEnvironment = variable(variableOf('keep'))
  const given = positionals.length <= more.length && inEnvironment ? [inEnvironment, ...positionals] : positionals
  const places = ['STORE', ...more].map((name, i) => placeOf(given[i], name))
  return { values, places: places as [string, ...string[]] }
}

export async function init(args: readonly string[]): Promise<number> {
  const [keep] = parsePlaces(args, {}).places
  const stores = await ServerStores.open({ keep }, 'create', logLine)
  try {
    // A server that may not know all existing ensembles pauses at startup, so that members can
    // report theirs. A new store has no ensembles, so the key WHOLE marks its list as complete, and
    // no pause is needed.
    if (stores.isNew) await stores.marks.swap({ key: WHOLE, expected: null, value: '1' })
  } finally {
    await stores.close()
  }
  process.stdout.write(stores.isNew ? 'initialized\n' : 'initialized already; nothing was changed\n')
  return 0
}

export async function listOrDelete(command: 'list' | 'delete', args: readonly string[]): Promise<number> {
  const text = { type: 'string' } as const
  const { values, places } = parsePlaces(args, { ensemble: text, owner: text, id: text, data: text })
  const { ensemble, owner, id, data } = values
  const filter: LogFilter = {
    // The server does not know the names of ensembles, only their hashes ("routes").
    ...(ensemble !== undefined && { route: await routeOf(ensemble) }),
    ...(owner !== undefined && { owner }),
    ...(id !== undefined && { id }),
  }
  if (command === 'delete' && Object.keys(filter).length === 0)
    throw refuse('--ensemble', 'is missing: name the logs to delete by --ensemble, --owner or --id')
  let count = 0
  await withAdmin(places[0], data, async (admin) => {
    for await (const log of admin[command](filter)) {
      count += 1
      process.stdout.write(`${JSON.stringify(log)}\n`)
    }
  })
  if (command === 'delete') process.stderr.write(count === 0 ? 'no log matches\n' : `logs deleted: ${count}\n`)
  return command === 'delete' && count === 0 ? 1 : 0
}

export async function backup(args: readonly string[]): Promise<number> {
  const { values, places } = parsePlaces(args, { data: { type: 'string' } }, 'TARGET')
  let bytes = 0
  const copied = (): string => `${(bytes / 1e6).toFixed(1)} MB`
  async function* counted(entries: AsyncIterable<StoreEntry>): AsyncGenerator<StoreEntry> {
    for await (const entry of entries) {
      bytes += entry[1].length
      yield entry
    }
  }
  await withAdmin(places[0], values.data, async (admin) => {
    const target = await ServerStores.open({ keep: places[1] }, 'fill', logLine)
    const progress = setInterval(() => logLine(`${copied()} so far`), PROGRESS_EVERY)
    await target.fill(counted(admin.dump())).finally(() => {
      clearInterval(progress)
      return target.close()
    })
  })
  process.stdout.write(`copied ${copied()}\n`)
  return 0
}

/**
 * Runs `act` with access to the store `keep`. If a running server has that folder open, `act` works
 * through that server. Otherwise the store is opened directly.
 */
async function withAdmin(keep: string, data: string | undefined, act: (admin: Admin) => Promise<void>): Promise<void> {
  const remote = isPostgresUrl(keep) ? null : await remoteAdmin(keep)
  if (remote !== null) return act(remote)
  const stores = await ServerStores.open({ keep, data: data ?? variable(variableOf('data')) }, 'inspect', logLine)
  try {
    const terms = { limits: DEFAULT_LIMITS, founding: GRANT_TERMS, isComplete: false, keepsLogs: true }
    // A Hub is the server's logic. This one gets no connections, and only lists and deletes logs.
    const hub = new Hub({ ...terms, notice: logLine })
    // Logs expire after a number of days of server uptime. `alwaysOn` keeps this command from being
    // recorded as such a day.
    await hub.open({ ...stores, alwaysOn: true })
    await act(localAdmin(hub, stores))
  } finally {
    await stores.close()
  }
}
