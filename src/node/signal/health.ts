import type { IncomingMessage, ServerResponse } from 'node:http'
import { pathOf } from '../net/http-server.ts'

/** The state of a signaling server, and how often things have happened since its start. */
export interface SignalHealth {
  /** `failing`: the store is not open yet, or cannot be written. `/health` answers 503 then. */
  readonly status: 'ok' | 'failing'
  /** Clients that are connected now. */
  readonly connections: number
  /** Topics that have a subscriber now. */
  readonly topics: number
  /** Links between members that the server carries now. */
  readonly links: number
  /** The ensembles of which the server keeps data, and how much. */
  readonly kept: { readonly ensembles: number; readonly bytes: number }
  /** Messages that clients have published. */
  readonly published: number
  /** Permissions to found an ensemble. */
  readonly granted: number
  /** Connections that were not accepted. */
  readonly refused: number
  /** Connections that were closed because of what they sent. */
  readonly cut: number
  /**
   * All refusals by their cause: the name of a limit's option, or `quota`, `origin`, `unauthorized`,
   * `badMessage`, `splitLink` or `storeFailed`.
   */
  readonly refusals: { readonly [cause: string]: number | undefined }
}

/** Answers `/health` and `/metrics` under this prefix. Returns false for any other request. */
export function answerStatus(
  request: IncomingMessage,
  response: ServerResponse,
  prefix: string,
  healthNow: () => SignalHealth,
): boolean {
  const under = (name: string): boolean => pathOf(request) === `${prefix.replace(/\/$/, '')}/${name}`
  if (!under('health') && !under('metrics')) return false
  const health = healthNow()
  const [status, type, body] = under('health')
    ? [health.status === 'ok' ? 200 : 503, 'application/json', JSON.stringify(health)]
    : [200, 'text/plain; version=0.0.4', metricsOf(health)]
  response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(`${body}\n`)
  return true
}

/** Returns the text format of Prometheus. */
function metricsOf(health: SignalHealth): string {
  const byCause = Object.entries(health.refusals).map(([cause, count]) => `{cause="${cause}"} ${count}`)
  const metrics: readonly (readonly [name: string, help: string, value: number | readonly string[]])[] = [
    ['healthy', '1 if the store works.', Number(health.status === 'ok')],
    ['connections', 'Open connections.', health.connections],
    ['topics', 'Topics that have a subscriber.', health.topics],
    ['links', 'Links that this process carries.', health.links],
    ['kept_ensembles', 'Logs in the store.', health.kept.ensembles],
    ['kept_bytes', 'The size of these logs.', health.kept.bytes],
    ['published_total', 'Signals that pages have published.', health.published],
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
