import { KeeperError } from '../base/errors.ts'
import { hasWebRtc } from '../mesh/connection.ts'
import type { KeeperOpenOptions } from './api.ts'
import { isOwnSignaling, usesServers } from './options.ts'

const IN_TESTS = 'In a unit test, open keepers with TestEnsemble from tabkeeper/testing.'
const IN_NODE = 'In Node, pass the option `host`: see nodeHost in tabkeeper/node.'

/**
 * Returns the cause and the remedy if this is a server or a test runner, where no newer browser
 * would help. Returns null in a page.
 */
function outsideBrowser(): string | null {
  if (!('document' in globalThis))
    return `Keeper.open was called outside a browser. If a server renders this page, open the keeper only in the browser, for example in an effect. ${IN_NODE} ${IN_TESTS}`
  // A test runner may keep Node's `navigator` beside the simulated window.
  const isSimulated = /jsdom|HappyDOM|^Node\.js/.test(globalThis.navigator?.userAgent ?? '')
  return isSimulated
    ? `Keeper.open was called in a simulated DOM, such as jsdom or happy-dom, which cannot run a replica. ${IN_TESTS}`
    : null
}

/** Returns the error for a missing feature. `inBrowser` is its message in a real page. */
const unsupported = (inBrowser: string): KeeperError => new KeeperError('Unsupported', outsideBrowser() ?? inBrowser)

const NEEDED = {
  client: ['BroadcastChannel'],
  member: ['Worker', 'BroadcastChannel', 'MessageChannel', 'indexedDB'],
} as const

/**
 * Checks that the browser has the features that `role` needs. Throws `Unsupported` with a message
 * that names what is missing and the remedy. A page with signaling servers needs no WebRTC, because
 * they can relay its links.
 */
export function checkPlatform(
  role: keyof typeof NEEDED,
  { signaling }: Pick<KeeperOpenOptions, 'signaling'> = {},
): void {
  if ('WorkerGlobalScope' in globalThis)
    throw new KeeperError(
      'Unsupported',
      'In a worker, import Keeper and workerHost from tabkeeper/service-worker, and pass the option `host: workerHost()`.',
    )
  if (role === 'member' && globalThis.origin === 'null' && location.protocol !== 'file:')
    throw unsupported('This page has no storage: its sandbox needs allow-same-origin.')
  if (globalThis.isSecureContext === false)
    throw unsupported(
      'Tabkeeper needs a secure context: serve the page over https, or from localhost while you develop.',
    )
  // Check the values, because an interface that a policy forbids may exist as `undefined`.
  const missing: string[] = NEEDED[role].filter((name) => Reflect.get(globalThis, name) === undefined)
  if (role === 'member' && globalThis.navigator?.locks === undefined) missing.push('Web Locks (navigator.locks)')
  if (role === 'member' && globalThis.indexedDB && !('databases' in indexedDB)) missing.push('indexedDB.databases')
  if (!('any' in AbortSignal)) missing.push('AbortSignal.any')
  if (missing.length > 0)
    throw unsupported(
      `Tabkeeper runs in a page of a browser that has ${missing.join(', ')}: Chrome or Edge 116, Firefox 126 or Safari 17.4, or later. Safari's Lockdown Mode removes such features: turn it off for this site.`,
    )
  const hasRoute = hasWebRtc() || usesServers({ signaling })
  if (!hasRoute && (role === 'client' || isOwnSignaling(signaling)))
    throw new KeeperError(
      'Unsupported',
      outsideBrowser() ??
        'This browser has no WebRTC, or forbids it, so this page needs a signaling server that relays its links: give its address as `signaling`.',
      { path: 'signaling' },
    )
}

/** Throws `Unsupported` if this page cannot be a client of ZooKeeper servers. */
export function checkWebSocket(): void {
  if ('WebSocket' in globalThis) return
  throw new KeeperError(
    'Unsupported',
    `Tabkeeper needs WebSocket here.${'document' in globalThis ? '' : ` ${IN_NODE}`}`,
  )
}
