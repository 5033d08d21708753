import { hexToBytes } from '@noble/hashes/utils.js'
import { Keeper, type KeeperOpenOptions } from '../src/index.ts'

const asked = new URLSearchParams(location.search)

/** The content of the `<meta>` element with this name in index.html; null if it is empty. */
export const settingOf = (name: string): string | null =>
  document.querySelector<HTMLMetaElement>(`meta[name="${name}"]`)?.content || null

/**
 * The signaling server that introduces this browser to others: the setting `signaling` in
 * index.html, or `?signal=` instead. If it is null, the ensemble stays within this browser.
 */
export const signalServer: string | null = addressOf(asked.get('signal') ?? settingOf('signaling'))

/**
 * The option `signaling`, if this page has a server. It replaces the address in a link, which is
 * the server's address as the inviting device sees it.
 */
export const signaling: { readonly signaling?: string[] } = signalServer === null ? {} : { signaling: [signalServer] }

export const isPhone: boolean = /Mobi/.test(navigator.userAgent)

/** Whether this page was opened by an invitation. */
export const invited: boolean = /tabkeeper(=|%3D)/i.test(location.hash)

function addressOf(setting: string | null): string | null {
  if (setting === null) return null
  const url = new URL(setting, location.href)
  url.protocol = url.protocol.replace('http', 'ws')
  url.hash = ''
  return url.href
}

interface OwnEnsemble {
  readonly ensemble: string
  readonly secret: Uint8Array
  /**
   * Whether this page has just invented the ensemble. Then it creates it without waiting for other
   * pages.
   */
  readonly isNew: boolean
}

const KEY = 'tabkeeper-demo'
/** The ensemble's name if there is no signaling server. */
const LOCAL = 'demo'

/** Returns the name of this browser's own ensemble, or null if it has none yet. */
export const ownEnsembleName = (): string | null =>
  signalServer === null ? LOCAL : (localStorage.getItem(KEY)?.split(' ')[0] ?? null)

/** Makes the next page generate a new name and secret. */
export function dropOwnEnsemble(): void {
  if (signalServer !== null) localStorage.removeItem(KEY)
}

/** Each browser has an ensemble of its own, which all its tabs and frames find. */
async function ownEnsemble(): Promise<OwnEnsemble> {
  const find = (): OwnEnsemble => {
    const kept = localStorage.getItem(KEY)
    const text = kept ?? `demo-${crypto.randomUUID().slice(0, 4)} ${crypto.randomUUID().replaceAll('-', '')}`
    localStorage.setItem(KEY, text)
    const [ensemble = '', hex = ''] = text.split(' ')
    // A few bytes, because the secret is part of the QR code.
    const secret = hexToBytes(hex)
    return { ensemble, secret, isNew: kept === null }
  }
  // Without Web Locks, `Keeper.open` refuses and says so.
  return navigator.locks === undefined ? find() : await navigator.locks.request(KEY, find)
}

/** Opens a keeper: in the ensemble that the invitation names, otherwise in the browser's own. */
export async function openKeeper(given: Pick<KeeperOpenOptions, 'worker' | 'onNotice'>): Promise<Keeper> {
  // The first tile needs these features, so they load while the replica starts, and no others do.
  const options = { ...given, preload: ['jobs', 'channels', 'admin'] } as const
  if (invited) return Keeper.join(location.href, { ...options, ...signaling })
  if (signalServer === null || !isSecureContext) return Keeper.open({ ...options, ensemble: LOCAL })
  const { ensemble, secret, isNew } = await ownEnsemble()
  return Keeper.open({ ...options, ...signaling, ensemble, secret, create: isNew ? 'always' : 'auto' })
}

/** The address of this page with other options, in the same ensemble. */
export function pageAddress(options: Readonly<Record<string, string>>): string {
  const query = new URLSearchParams(options)
  const signal = asked.get('signal')
  if (signal !== null) query.set('signal', signal)
  return `?${query}${location.hash}`
}
