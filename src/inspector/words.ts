import type { ClientState, ErrorCode, Stat, TaskFailure } from '../index.ts'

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

/** By its code, because a page may have loaded the library twice, and its classes with it. */
export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): boolean =>
  codes.includes((Object(error) as { readonly code: ErrorCode }).code)

export function inWords(error: unknown): string {
  const { code, message } = Object(error) as { readonly code?: ErrorCode; readonly message?: string }
  return (code === undefined ? undefined : ERRORS[code]) ?? message ?? String(error)
}

/** What the state of a session means for what the inspector shows. Empty: it is as it should be. */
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

/** Recipes and queues percent-encode the names of their nodes, which are below `/tk`. */
export function shownName(parent: string, name: string): string {
  try {
    return parent.startsWith('/tk/') ? decodeURIComponent(name) : name
  } catch {
    return name
  }
}

/** Longer values are written in several lines. */
const LINE_MAX = 80
/** How many bytes of a node's data are shown at most. */
export const SHOWN_MAX = 65_536
/** How many bytes are shown of data that is no text. */
const HEX_MAX = 256

export interface ShownData {
  readonly text: string
  /** Whether the text is all of the data, so that it can be edited. */
  readonly isWhole: boolean
}

/** The data as text, if it is text; otherwise its first bytes in hexadecimal. */
export function showData(data: Uint8Array | null): ShownData {
  if (data === null) return { text: '', isWhole: true }
  const part = data.subarray(0, SHOWN_MAX)
  const isWhole = part.length === data.length
  try {
    // With `stream`, a character that is cut in two at the end is left out, and is no error.
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(part, { stream: !isWhole })
    if (!hasControls(text.replaceAll('\r\n', '\n'))) return { text, isWhole: isWhole && !hasMixedLineEnds(text) }
  } catch {}
  const bytes = [...data.subarray(0, HEX_MAX)].map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
  return { text: data.length > HEX_MAX ? `${bytes} …` : bytes, isWhole: false }
}

/** A text field could not save such a text as it was. */
const hasMixedLineEnds = (text: string): boolean => text.includes('\r\n') && /(?<!\r)\n/.test(text)

/** A text field would lose a lone `\r`. */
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

/** An id that fits into a line. Ids that a queue has made differ at their ends. */
export const shortId = (id: string): string => (id.length > 26 ? `${id.slice(0, 6)}…${id.slice(-12)}` : id)

/** An error with its causes, as an indented list. */
export function failureText({ name, message, code, cause, errors = [] }: TaskFailure, indent = ''): string {
  const first = `${indent}${name}${code === undefined ? '' : ` [${code}]`}: ${message}`
  const inner = [...(cause === undefined ? [] : [cause]), ...errors]
  return [first, ...inner.map((one) => failureText(one, `${indent}  `))].join('\n')
}

/** A value as a text to read: in one line if that is short. */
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
