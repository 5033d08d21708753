import type { IncomingMessage, ServerResponse } from 'node:http'
import { REFUSAL_REASONS } from '../../server/refusals.ts'
import { pathOf } from '../net/http-server.ts'

/**
 * The state of a signaling server, and its counters since it started. `GET /health` returns this as
 * JSON.
 */
export interface SignalHealth {
  /**
   * `failing` if the store is not open yet or cannot be written, or if the connection to the other
   * processes of a PostgreSQL store is lost. `/health` then responds with status 503.
   */
  readonly status: 'ok' | 'failing'
  /** The number of open connections. */
  readonly connections: number
  /** The number of topics that currently have a subscriber. */
  readonly topics: number
  /** The number of links between members that the server is currently relaying. */
  readonly links: number
  /** The payload bytes that the server has relayed over links, in both directions. */
  readonly relayedBytes: number
  /** The number of ensembles whose logs the server stores, and their total size in bytes. */
  readonly kept: { readonly ensembles: number; readonly bytes: number }
  /** The number of signaling messages that clients have published. */
  readonly published: number
  /** The number of times that a page was granted permission to create an ensemble. */
  readonly granted: number
  /** The number of connections that were refused. */
  readonly refused: number
  /** The number of connections that were closed for an invalid message or an exceeded limit. */
  readonly cut: number
  /**
   * The number of refused connections and requests, by cause. A cause is the option name of a
   * limit, or `quota`, `origin`, `unauthorized`, `path`, `badMessage`, `splitLink`, `storeFailed`,
   * `iceFailed` or `stunRate`.
   */
  readonly refusals: { readonly [cause: string]: number | undefined }
}

/** Answers `/health` and `/metrics` under these prefixes. Returns false for any other request. */
export function answerStatus(
  request: IncomingMessage,
  response: ServerResponse,
  prefixes: readonly string[],
  healthNow: () => Promise<SignalHealth>,
): boolean {
  const under = (name: string): boolean =>
    prefixes.some((prefix) => pathOf(request) === `${prefix.replace(/\/$/, '')}/${name}`)
  if (!under('health') && !under('metrics')) return false
  void healthNow().then((health) => {
    const [status, type, body] = under('health')
      ? [health.status === 'ok' ? 200 : 503, 'application/json', JSON.stringify(health)]
      : [200, 'text/plain; version=0.0.4', metricsOf(health)]
    // The application may have answered meanwhile.
    if (!response.headersSent)
      response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(`${body}\n`)
  })
  return true
}

/** Formats the state in the Prometheus text format. */
function metricsOf(health: SignalHealth): string {
  // Prometheus sees no increase in a series that first appears with a value, so each starts at 0.
  const byCause = REFUSAL_REASONS.map((cause) => `{cause="${cause}"} ${health.refusals[cause] ?? 0}`)
  const metrics: readonly (readonly [name: string, help: string, value: number | readonly string[]])[] = [
    ['healthy', '1 if the store works.', Number(health.status === 'ok')],
    ['connections', 'Open connections.', health.connections],
    ['topics', 'Topics that have a subscriber.', health.topics],
    ['links', 'Links that this process carries.', health.links],
    ['kept_ensembles', 'Logs in the store.', health.kept.ensembles],
    ['kept_bytes', 'The size of these logs.', health.kept.bytes],
    ['published_total', 'Signals that pages have published.', health.published],
    ['relayed_bytes_total', 'Bytes that this process has relayed over links.', health.relayedBytes],
    ['granted_total', 'Permissions to create an ensemble.', health.granted],
    ['refused_connections_total', 'Connections that were not accepted.', health.refused],
    ['cut_connections_total', 'Connections that were closed because of what they sent.', health.cut],
    ['refusals_total', 'Refused connections and requests, by cause.', byCause],
    ['resident_memory_bytes', 'The memory of this process.', process.memoryUsage.rss()],
  ]
  return metrics
    .flatMap(([name, help, value]) => [
      `# HELP tabkeeper_${name} ${help}`,
      `# TYPE tabkeeper_${name} ${name.endsWith('_total') ? 'counter' : 'gauge'}`,
      ...(typeof value === 'number' ? [` ${value}`] : value).map((sample) => `tabkeeper_${name}${sample}`),
    ])
    .join('\n')
}
