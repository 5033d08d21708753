import { KeeperError } from '../base/errors.ts'
import { DEFAULT_LIMITS, type Limits, MiB, variableOf } from '../server/limits.ts'
import type { WorkerEnvironment } from './platform.ts'

export interface Settings {
  /** The limits apply per ensemble name, because each name has its own Durable Object. */
  readonly limits: Limits & { readonly connectionsPerMinute: number; readonly foundingTopicsMax: number }
  readonly origins: readonly string[] | null
  readonly token: string | null
}

/**
 * The default limits are lower than those of the Node server, because anyone who knows a Cloudflare
 * Worker's URL can use it, and a Durable Object has only 128 MB of memory.
 */
const DEFAULTS: Settings['limits'] = {
  ...DEFAULT_LIMITS,
  connectionsMax: 1000,
  connectionsPerAddress: 200,
  connectionsPerMinute: 600,
  keepBytes: 128 * MiB,
  keepBytesPerEnsemble: 32 * MiB,
  foundingTopicsMax: 1000,
}

const known = new WeakMap<WorkerEnvironment, Settings>()

const refuse = (name: string, why: string): KeeperError =>
  new KeeperError('BadArguments', `${name} ${why}`, { path: name })

/**
 * Reads the settings from the Cloudflare Worker's environment variables. Throws BadArguments if one
 * is invalid.
 */
export function settingsOf(env: WorkerEnvironment): Settings {
  const settings = known.get(env) ?? read(env)
  known.set(env, settings)
  return settings
}

function read(env: WorkerEnvironment): Settings {
  if (typeof env.ENSEMBLES?.idFromName !== 'function')
    throw refuse('ENSEMBLES', 'must be a Durable Object binding of the class Ensemble')
  // An empty variable counts as unset, except for these two: if a deployment failed to fill one in,
  // the Worker would run unprotected.
  for (const name of ['token', 'origin'].map(variableOf))
    if (Reflect.get(env, name) === '') throw refuse(name, 'is empty: give it a value, or unset it to run without')
  const text = (option: string): string | null => String(Reflect.get(env, variableOf(option)) ?? '') || null
  const limits = Object.entries(DEFAULTS).map(([name, standard]) => {
    const value = Number(text(name) ?? standard)
    if (!(value >= 0)) throw refuse(variableOf(name), 'must be a number, 0 or more')
    return [name, value]
  })
  return {
    limits: Object.fromEntries(limits),
    origins:
      text('origin')
        ?.split(',')
        .map((one) => one.trim().replace(/\/$/, '')) ?? null,
    token: text('token'),
  }
}
