// The options that the client's methods accept, for `checkOptions`. Each key is a valid option, and
// its value lists wrong names that callers may try, for the "did you mean …?" hint.
import type { CallOptions, CreateOptions, Op, ReadOp, ReadOptions, VersionOptions } from './api.ts'
import { checkSignal } from './arguments.ts'
import { checkOptions, type WrongNames } from './known-options.ts'
import type { CheckNames } from './options.ts'
import type { StreamOptions } from './watches.ts'

export const CALL_OPTIONS: WrongNames<CallOptions> = { signal: 'abort abortSignal' }
const READ_OPTIONS: WrongNames<ReadOptions> = { watch: 'watcher onChange listener', ...CALL_OPTIONS }
const CONDITION = { version: 'expectedVersion', ifVersion: 'ifMatch' }
export const VERSION_OPTIONS: WrongNames<VersionOptions> = { ...CONDITION, ...CALL_OPTIONS }
const CREATE_OPTIONS: WrongNames<CreateOptions> = {
  mode: 'type flags createMode ephemeral sequential',
  acl: 'acls permissions',
  ttl: 'expires timeToLive',
  parents: 'recursive createParents makePath mkdirp',
  ifMissing: 'ifNotExists ignoreExisting existOk',
  ...CALL_OPTIONS,
}

const STREAM_OPTIONS: WrongNames<StreamOptions> = {
  recursive: 'deep subtree',
  ...CALL_OPTIONS,
  lasting: '',
  listener: '',
}

type OptionsOf<K extends Op['op']> = WrongNames<Extract<Op, { readonly op: K }>>
const { signal: _, parents: __, ifMissing: ___, ...NODE_OPTIONS } = CREATE_OPTIONS
const READ_OP = { op: 'type kind', path: 'node' }
const CHANGE_OPTIONS = { ...READ_OP, ...CONDITION }
/** The keys of each operation of a `multi` or a `multiRead`. */
const OP_OPTIONS: { readonly [K in Op['op']]: OptionsOf<K> } & Record<ReadOp['op'], WrongNames<ReadOp>> = {
  create: { op: 'type kind', path: 'node', data: 'value', ...NODE_OPTIONS },
  delete: CHANGE_OPTIONS,
  setData: { ...CHANGE_OPTIONS, data: 'value' },
  check: CHANGE_OPTIONS,
  getData: READ_OP,
  getChildren: READ_OP,
}

const TABLES = {
  call: CALL_OPTIONS,
  read: READ_OPTIONS,
  version: VERSION_OPTIONS,
  create: CREATE_OPTIONS,
  stream: STREAM_OPTIONS,
}

/** The checks of option names for the clients that applications call. */
export const CHECK_NAMES: CheckNames = {
  options: (options, kind) => checkOptions<object>(options, TABLES[kind]),
  op: (op, path) => Object.hasOwn(OP_OPTIONS, op.op) && checkOptions<object>(op, OP_OPTIONS[op.op], path),
}

/**
 * Checks the options of a call that takes only `signal`, and returns the signal. Throws
 * BadArguments.
 */
export function signalOf(options: CallOptions): AbortSignal | undefined {
  return checkSignal(checkOptions(options, CALL_OPTIONS).signal)
}
