// Bundles https-proxy-agent without two of its dependencies. `debug` would print the proxy's URL
// with its password, and the unused Negotiate authentication imports a native package, which the
// bundlers of applications would try to resolve.
import { isBuiltin } from 'node:module'
import type { Plugin } from 'rolldown'

const REPLACEMENTS: Readonly<Record<string, string>> = {
  debug: 'export default () => () => {}',
  'proxy-agent-negotiate': 'export const createNegotiateAuth = undefined',
}
const PREFIX = '\0proxy-agent:'

export const slimProxyAgent: Plugin = {
  name: 'tabkeeper:slim-proxy-agent',
  resolveId(id, importer = '') {
    if (!/node_modules[\\/](https-proxy-agent|agent-base)[\\/]/.test(importer)) return null
    if (isBuiltin(id)) return { id: `node:${id.replace(/^node:/, '')}`, external: true }
    return Object.hasOwn(REPLACEMENTS, id) ? PREFIX + id : null
  },
  load: (id) => (id.startsWith(PREFIX) ? REPLACEMENTS[id.slice(PREFIX.length)] : null),
}
