// Formats errors, states, paths and node data as text for the inspector.
import { type ClientState, type ErrorCode, type Stat, type TaskFailure, textOf } from '../index.ts'

export const plural = (count: number, word: string): string =>
  `${count.toLocaleString('en')} ${word}${count === 1 ? '' : 's'}`

const ERRORS: Readonly<Partial<Record<ErrorCode, string>>> = {
  NoNode: 'It is gone.',
  NodeExists: 'There is one of that name already.',
  NotEmpty: 'It has children: delete those first.',
  BadVersion: 'It was changed meanwhile: load it again.',
  NoAuth: 'This page may not do that.',
  NoChildrenForEphemerals: 'An ephemeral node cannot have children.',
  ConnectionLoss: 'There was no answer. Try again in a moment.',
  SessionExpired: 'This page has lost its session.',
  Closed: 'This keeper is closed.',
}

/** Checks the code without `instanceof`, because a page may have loaded the library twice. */
export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): boolean =>
  codes.includes((Object(error) as { readonly code: ErrorCode }).code)

export function inWords(error: unknown): string {
  const { code, message } = Object(error) as { readonly code?: ErrorCode; readonly message?: string }
  return (code === undefined ? undefined : ERRORS[code]) ?? message ?? String(error)
}

/** Returns the warning banner for a session state, or `''` while connected. */
export function aboutState(state: ClientState, hasReplica: boolean, reason: string): string {
  const why = reason === '' ? '' : ` (${reason})`
  switch (state) {
    case 'connected':
      return ''
    case 'connecting':
      return `This page has no session yet${why}. What you see here is from before.`
    case 'suspended':
      return hasReplica
        ? `This page reaches no majority of the voters${why}. What you see is its own copy, which may be old, and changes wait.`
        : `This page has no connection now${why}. What you see is from before, and changes wait.`
    case 'lost':
      return `This page has lost its session${why}. What you see here is from before.`
    case 'closed':
      return 'This keeper is closed. What you see here is from before.'
  }
}

export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/')) || '/'
export const childOf = (path: string, name: string): string => (path === '/' ? `/${name}` : `${path}/${name}`)

/** Decodes a node's name for display. Recipes and queues percent-encode their names below `/tk`. */
export function shownName(parent: string, name: string): string {
  try {
    return parent.startsWith('/tk/') ? decodeURIComponent(name) : name
  } catch {
    return name
  }
}

/** `valueText` breaks JSON that is longer than this into several lines. */
const LINE_MAX = 80
/** How many characters of a node's text are shown at most. */
export const SHOWN_MAX = 65_536
/** How many bytes of binary data are shown. */
const HEX_MAX = 256

export interface ShownData {
  readonly text: string
  /** True if the text represents the data exactly, so that it can be edited and saved. */
  readonly isWhole: boolean
}

/** Returns the data as text if it is UTF-8 text, and otherwise its first bytes in hexadecimal. */
export function showData(data: Uint8Array | null): ShownData {
  if (data === null) return { text: '', isWhole: true }
  try {
    const all = textOf(data)
    const text = all.slice(0, SHOWN_MAX)
    if (!hasControls(text.replaceAll('\r\n', '\n'))) return { text, isWhole: text === all && !hasMixedLineEnds(text) }
  } catch {}
  const bytes = [...data.subarray(0, HEX_MAX)].map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
  return { text: data.length > HEX_MAX ? `${bytes} …` : bytes, isWhole: false }
}

/** True if the text has both CRLF and LF line endings, which a textarea cannot preserve. */
const hasMixedLineEnds = (text: string): boolean => text.includes('\r\n') && /(?<!\r)\n/.test(text)

/** True for control characters other than tab and LF. A textarea would lose a lone `\r`. */
function hasControls(text: string): boolean {
  for (const char of text) if (char < ' ' && char !== '\t' && char !== '\n') return true
  return false
}

const time = (ms: number): string => (ms === 0 ? 'at the beginning' : new Date(ms).toLocaleString())

export const factsOf = (stat: Stat, zxid: (value: Stat['czxid']) => string): readonly (readonly [string, string])[] => [
  ['Created', `${time(stat.ctime)}, zxid ${zxid(stat.czxid)}`],
  ['Changed', `${time(stat.mtime)}, zxid ${zxid(stat.mzxid)}`],
  ['Version', `${stat.version} (children ${stat.cversion}, ACL ${stat.aversion})`],
  [
    'Size',
    `${plural(stat.dataLength, 'byte')}, ${stat.numChildren === 1 ? '1 child' : `${stat.numChildren.toLocaleString('en')} children`}`,
  ],
  [
    'Owner',
    stat.ephemeralOwner === 0n ? 'none: it stays' : `session 0x${stat.ephemeralOwner.toString(16).padStart(16, '0')}`,
  ],
]

/**
 * Shortens an id to fit into a line. It keeps more of the end than of the start, because generated
 * ids differ at the end.
 */
export const shortId = (id: string): string => (id.length > 26 ? `${id.slice(0, 6)}…${id.slice(-12)}` : id)

/** Returns how a task is listed: by its job's items, as in `item 7 of album`, or else by its id. */
export function taskLabel(id: string, jobs: ReadonlySet<string>): string {
  const [, job = '', first, count] = /^(.+):(?:tk_[0-9a-f]{4})?[0-9a-f]{8}:(\d+)(?:-(\d+))?$/.exec(id) ?? []
  if (!jobs.has(job)) return shortId(id)
  const items = count === undefined ? `item ${first}` : `items from ${first}`
  return `${items} of ${shortId(job)}`
}

/** Formats an error and its causes as an indented list. */
export function failureText({ name, message, code, cause, errors = [] }: TaskFailure, indent = ''): string {
  const first = `${indent}${name}${code === undefined ? '' : ` [${code}]`}: ${message}`
  const inner = [...(cause === undefined ? [] : [cause]), ...errors]
  return [first, ...inner.map((one) => failureText(one, `${indent}  `))].join('\n')
}

/** Formats a value as JSON, on one line if it is short. A string is returned as it is. */
export function valueText(value: unknown): string {
  if (typeof value === 'string') return value
  const write = (indent: number): string =>
    JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? `${part}n` : part), indent) ?? String(value)
  try {
    const line = write(0)
    return line.length > LINE_MAX ? write(2) : line
  } catch {
    return String(value)
  }
}
