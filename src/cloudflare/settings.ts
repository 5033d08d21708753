import { DEFAULT_LIMITS, type Limits, MiB } from '../server/limits.ts'
import { amountReader, COUNT } from '../server/settings/readers.ts'
import { COMMON_READERS, type CommonSettings, type Readers, readSettings } from '../server/settings/settings.ts'
import { fromVariables, refuseSetting, type Warn } from '../server/settings/sources.ts'
import { checkVariables } from '../server/settings/variables.ts'
import type { WorkerEnvironment } from './platform.ts'

/** The limits apply per ensemble name, because each name has its own Durable Object. */
type WorkerLimits = Limits & { readonly connectionsPerMinute: number; readonly foundingTopicsMax: number }
export type Settings = WorkerLimits & Partial<CommonSettings>

/**
 * The default limits are lower than those of the Node server, because anyone who knows a Cloudflare
 * Worker's URL can use it, and a Durable Object has only 128 MB of memory.
 */
const DEFAULTS: WorkerLimits = {
  ...DEFAULT_LIMITS,
  connectionsMax: 1000,
  connectionsPerAddress: 200,
  connectionsPerMinute: 600,
  keepBytes: 128 * MiB,
  keepBytesPerEnsemble: 32 * MiB,
  foundingTopicsMax: 1000,
}

const READERS: Readers<Settings> = {
  ...COMMON_READERS,
  connectionsPerMinute: amountReader(COUNT, 'refused'),
  foundingTopicsMax: amountReader(COUNT, 'warns'),
}

/** Reads the Worker's environment variables. Throws BadArguments if one is invalid. */
export function settingsOf(env: WorkerEnvironment, warn: Warn): Settings {
  if (typeof env.ENSEMBLES?.idFromName !== 'function')
    throw refuseSetting({ name: 'ENSEMBLES' }, 'must be a Durable Object binding of the class Ensemble')
  const source = fromVariables(env)
  checkVariables(env, Object.keys(READERS), source, warn)
  return { ...DEFAULTS, ...readSettings(READERS, source, warn) }
}
