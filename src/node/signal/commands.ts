// The commands of the signaling server: `signal` runs it, and `init`, `list`, `delete` and `backup`
// manage its store. `keep` is the location of that store (a folder or a PostgreSQL URL), which
// holds the encrypted logs of ensembles. `data` is a folder that only records which ensembles
// exist. The `founding` options govern which page may create an ensemble.
import { routeOf } from '../../member/signaling-setup.ts'
import { GRANT_TERMS, WHOLE } from '../../server/bootstrap.ts'
import { Hub } from '../../server/hub.ts'
import { DEFAULT_LIMITS, flagOf } from '../../server/limits.ts'
import {
  fromVariables,
  type Given,
  type Source,
  unquoted,
  variableIn,
  type Warn,
} from '../../server/settings/sources.ts'
import { checkVariables } from '../../server/settings/variables.ts'
import type { StoreEntry } from '../../server/store.ts'
import {
  addressFrom,
  explainMissing,
  type Flags,
  fromFlags,
  interrupted,
  needed,
  optional,
  parse,
  refuse,
  withVariables,
} from '../arguments.ts'
import { type Address, formatAddress } from '../net/address.ts'
import { logLine } from '../net/http-server.ts'
import { readAddress, readFolder, readPlace, readPort } from '../settings.ts'
import { isPostgresUrl } from '../stores/node-store.ts'
import { ServerStores } from '../stores/server-stores.ts'
import { type Admin, type LogFilter, localAdmin } from './admin.ts'
import { remoteAdmin } from './admin-port.ts'
import type { SignalOptions } from './options.ts'
import { SignalServer } from './server.ts'
import { readSignalSettings, SETTING_NAMES } from './settings.ts'

const OPTIONS: readonly string[] = ['listen', 'addressHeader', ...SETTING_NAMES]

const FLAGS: Flags = {
  ...Object.fromEntries(OPTIONS.map((name) => [flagOf(name), { type: 'string' }])),
  origin: { type: 'string', multiple: true },
  ice: { type: 'string', multiple: true },
  'first-start': { type: 'boolean' },
  'turn-public': { type: 'boolean' },
}

const OPEN_TIMEOUT = 30_000
const PROGRESS_EVERY = 2000

/**
 * Builds the server's options from flags and environment variables. Flags take precedence. An error
 * names the flag or variable that supplied the bad value.
 */
export function signalOptionsOf(
  args: readonly string[],
  env: object = process.env,
  warn: Warn = logLine,
): SignalOptions & { readonly listen: Address } {
  const source = withVariables(fromFlags(parse(args, FLAGS).values), env)
  checkVariables(env, OPTIONS, source, warn)
  return {
    openTimeout: OPEN_TIMEOUT,
    firstStart: false,
    ...readSignalSettings(source, warn),
    listen: listenAddress(source('listen'), unquoted(String(variableIn(env, 'PORT') ?? ''))),
    ...addressFrom(source('addressHeader')),
  }
}

function listenAddress(listen: Given, port: string): Address {
  if (listen.value !== undefined || port === '') return readAddress(needed(listen))
  return { host: '0.0.0.0', port: readPort({ name: 'PORT', value: port, isText: true }) }
}

const variables: Source = fromVariables(process.env)

const placeOf = (value: unknown, name: string): string => readPlace(needed({ name, value, isText: true }), logLine)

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
  const lacksStore = positionals.length <= more.length
  const inEnvironment = lacksStore && variables('keep').value
  if (inEnvironment === undefined) explainMissing(process.env, ['keep'], variables)
  const given = inEnvironment ? [inEnvironment, ...positionals] : positionals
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
  const marks = optional(withVariables(fromFlags({ data }), process.env)('data'), readFolder)
  const stores = await ServerStores.open({ keep, data: marks }, 'inspect', logLine)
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
