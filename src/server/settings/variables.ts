// Finds the environment variables that were meant as settings, but would have no effect.
import { distance } from 'fastest-levenshtein'
import { probablyMeant } from '../../base/probably-meant.ts'
import { variableOf } from '../limits.ts'
import { nameIn, refuseSetting, type Source, type Warn } from './sources.ts'

/**
 * Wrong names that people try, and that are no mere typos. `port` is not among them, because
 * Kubernetes sets `TABKEEPER_PORT` for a service named `tabkeeper`.
 */
const ALSO_CALLED: Readonly<Record<string, string>> = {
  origins: 'cors allowedOrigins',
  token: 'authToken accessToken tokenFile',
  keep: 'store database databaseUrl',
  keepDays: 'retention retentionDays',
  data: 'dataDir',
  connectionsMax: 'maxConnections',
  ice: 'iceServers stun turn',
  secret: 'password',
  link: 'invitation',
}

/** The settings of single programs, which may share one environment file with the others. */
const OF_OTHERS: readonly string[] = ['debug', 'secret', 'secretBytes', 'link', 'connectionsPerMinute']

/** The most typos in the prefix of a variable. With three, `ZOOKEEPER` would match. */
const PREFIX_EDITS_MAX = 2

/**
 * Throws BadArguments if the environment comes from a file in UTF-16, or if a variable looks like
 * one of `options` that `source` lacks. Any other unknown `TABKEEPER_*` variable causes a warning.
 */
export function checkVariables(env: object, options: readonly string[], source: Source, warn: Warn): void {
  const known = [...options, ...OF_OTHERS].map(variableOf)
  const wrongNames = Object.fromEntries(options.map((option) => [option, ALSO_CALLED[option] ?? '']))
  for (const key of Object.keys(env)) {
    // Of such a file, Node leaves one variable, whose name begins with the undecoded byte order mark.
    if (key.startsWith('\ufffd'))
      throw refuseSetting({ name: 'the environment' }, 'comes from a file that is not in UTF-8: save it as UTF-8')
    for (const [name, prefix = '', rest = ''] of namesIn(key)) {
      if (distance(prefix.toUpperCase(), 'TABKEEPER') > PREFIX_EDITS_MAX) continue
      if (known.includes(name) && name === nameIn(key)) continue
      const meant = probablyMeant(rest, wrongNames)
      if (meant === null || source(meant).value !== undefined)
        warn(`The variable ${name} is unknown and has no effect.`)
      else if (name === variableOf(meant)) throw refuseSetting({ name }, `is not set: write its line as ${name}=VALUE`)
      else throw refuseSetting({ name }, `is unknown: did you mean ${variableOf(meant)}?`)
    }
  }
}

/**
 * Returns each name in a variable's key, with its prefix and the rest. Node takes all of a line's
 * text before `=` for the key, as in `set NAME=1`, and even a comment after a byte order mark.
 */
const namesIn = (key: string): Iterable<RegExpExecArray> =>
  key.replace(/#.*/g, '').matchAll(/(?<![\w.-])(tab[_.-]keeper|[a-z]+)[_.-]([\w.-]+)/gi)
