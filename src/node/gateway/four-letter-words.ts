// ZooKeeper's "four-letter words": monitoring commands such as `ruok` or `mntr`, sent as plain text
// to the client port. The gateway, a Node process that runs a replica, answers in ZooKeeper's
// format, so that existing tools work.
import { RELEASE } from '../../base/build.ts'
import type { ReplicaState } from '../../replica/api.ts'
import type { ConnectionReport } from './tcp-connection.ts'
import type { Traffic } from './traffic.ts'

const WORDS = ['ruok', 'srvr', 'stat', 'cons', 'mntr', 'conf', 'isro', 'envi'] as const
export type Word = (typeof WORDS)[number]
export const isWord = (text: string): text is Word => (WORDS as readonly string[]).includes(text)

/** ZooKeeper 3.8 knows these words too; the gateway refuses them. */
const OTHER_WORDS = ['crst', 'dirs', 'dump', 'gtmk', 'hash', 'srst', 'stmk', 'wchc', 'wchp', 'wchs']

/**
 * Returns ZooKeeper's response to a disabled word, which monitoring tools look for. Returns null if
 * the gateway supports the word, or if ZooKeeper has no such word.
 */
export const refusalOf = (text: string): string | null =>
  OTHER_WORDS.includes(text) ? `${text} is not executed because it is not in the whitelist.\n` : null

/**
 * The reported version. It starts with the ZooKeeper version whose client protocol the gateway
 * speaks, because clients use it to decide which requests they may send.
 */
const VERSION = `3.8.0-${RELEASE.replace(' ', '-')}`

const NOT_SERVING = 'This ZooKeeper instance is not currently serving requests\n'

/**
 * Returns the answer of a gateway that has no replica yet, because it is waiting for a member of
 * its ensemble. That is normal, so `ruok` succeeds and a supervisor does not restart the gateway.
 */
export const answerWhileWaiting = (word: Word): string =>
  word === 'ruok' ? 'imok' : word === 'isro' ? 'null' : NOT_SERVING

/** The data from which the answers are built. */
export interface Report {
  readonly state: ReplicaState
  readonly connections: readonly ConnectionReport[]
  readonly traffic: Traffic
  readonly settings: Readonly<Record<string, string | number>>
}

/**
 * Returns the answer to a four-letter word. ZooKeeper's own are in its package `server.command`.
 */
export function answerWord(word: Word, report: Report): string {
  const { needsService, answer } = ANSWERS[word]
  const { role, serving } = report.state
  // A replica that has stopped answers every word with NOT_SERVING, even `ruok`, so that monitoring
  // tools see that it is unhealthy.
  if (role === 'stopped' || (needsService && !serving)) return NOT_SERVING
  return answer(report)
}

interface Answer {
  readonly needsService: boolean
  readonly answer: (report: Report) => string
}

const always = (answer: Answer['answer']): Answer => ({ needsService: false, answer })
const inService = (answer: Answer['answer']): Answer => ({ needsService: true, answer })

const ANSWERS: Readonly<Record<Word, Answer>> = {
  ruok: always(() => 'imok'),
  conf: always(({ settings }) => lines(Object.entries(settings).map(([name, value]) => `${name}=${value}`))),
  envi: always(() => lines(['Environment:', `zookeeper.version=${VERSION}`, `node.version=${process.version}`])),
  isro: always(({ state }) => (state.serving ? 'rw' : 'null')),
  srvr: inService((report) => lines([`Zookeeper version: ${VERSION}`, ...server(report)])),
  stat: inService((report) =>
    lines([`Zookeeper version: ${VERSION}`, 'Clients:', ...report.connections.map(brief), '', ...server(report)]),
  ),
  cons: inService(({ connections }) => `${lines(connections.map(long))}\n`),
  mntr: inService((report) => lines(Object.entries(figures(report)).map(([name, value]) => `zk_${name}\t${value}`))),
}

const lines = (all: readonly string[]): string => all.map((line) => `${line}\n`).join('')

function server({ state, connections, traffic }: Report): string[] {
  const { min, average, max } = shownLatency(traffic.latency)
  return [
    `Latency min/avg/max: ${min}/${average}/${max}`,
    `Received: ${traffic.received}`,
    `Sent: ${traffic.sent}`,
    `Connections: ${connections.length}`,
    `Outstanding: ${sum(connections.map(({ outstanding }) => outstanding))}`,
    `Zxid: 0x${state.zxid.applied.toString(16)}`,
    `Mode: ${mode(state)}`,
    `Node count: ${state.server.znodes}`,
  ]
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)

/**
 * Formats latencies as ZooKeeper does: in whole milliseconds, except for the average, which always
 * has a decimal point.
 */
function shownLatency({ min, average, max }: Traffic['latency']): Readonly<Record<'min' | 'average' | 'max', string>> {
  const shown = String(Math.round(average * 10_000) / 10_000)
  return {
    min: String(Math.floor(min)),
    average: shown.includes('.') ? shown : `${shown}.0`,
    max: String(Math.floor(max)),
  }
}

/** ZooKeeper calls a leader without other servers `standalone`. */
function mode({ role, voters, links }: ReplicaState): string {
  if (role === 'leading') return voters.length === 1 && links.length === 0 ? 'standalone' : 'leader'
  return role === 'following' ? 'follower' : 'observer'
}

const brief = ({ address, received, sent, outstanding }: ConnectionReport): string =>
  ` /${address}[1](queued=${outstanding},recved=${received},sent=${sent})`

/**
 * Formats one line of `cons`. The fields and their order are ZooKeeper's, because a regular
 * expression in go-zookeeper expects all of them. A connection without a session gets the brief
 * form.
 */
function long(one: ConnectionReport): string {
  if (one.session === 0n) return brief(one)
  const { last, latency } = one
  const fields = {
    sid: hex(one.session),
    lop: last.operation,
    est: one.since,
    to: one.timeout,
    lcxid: hex(BigInt(last.xid)),
    lzxid: hex(last.zxid),
    lresp: last.at,
    llat: Math.floor(latency.last),
    minlat: Math.floor(latency.min),
    avglat: Math.floor(latency.average),
    maxlat: Math.floor(latency.max),
  }
  const shown = Object.entries(fields).map(([name, value]) => `,${name}=${value}`)
  return `${brief(one).slice(0, -1)}${shown.join('')})`
}

/** Formats a value as an unsigned 64-bit hexadecimal number. */
const hex = (value: bigint): string => `0x${BigInt.asUintN(64, value).toString(16)}`

const figures = ({ state, connections, traffic }: Report): Readonly<Record<string, string | number>> => ({
  version: VERSION,
  server_state: mode(state),
  num_alive_connections: connections.length,
  min_latency: shownLatency(traffic.latency).min,
  avg_latency: shownLatency(traffic.latency).average,
  max_latency: shownLatency(traffic.latency).max,
  outstanding_requests: sum(connections.map(({ outstanding }) => outstanding)),
  packets_received: traffic.received,
  packets_sent: traffic.sent,
  znode_count: state.server.znodes,
  watch_count: state.server.watches,
  ephemerals_count: sum(state.server.sessions.map(({ ephemerals }) => ephemerals)),
  global_sessions: state.server.sessions.length,
  approximate_data_size: state.server.dataBytes,
  last_processed_zxid: `0x${state.zxid.applied.toString(16)}`,
  log_entries: state.storage.entries,
  log_bytes: state.storage.bytes ?? 0,
  learners: state.links.length,
  uptime: Math.round(process.uptime() * 1000),
})
