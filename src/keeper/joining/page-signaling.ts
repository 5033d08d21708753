import { mismatchTopic, type SignalingNotice, type SignalingSetup } from '../../member/signaling-setup.ts'
import type { MeshOptions } from '../../mesh/mesh-api.ts'
import { type Exchange, PortExchange } from '../../mesh/port-exchange.ts'
import { BroadcastChannelSignaling } from '../../signaling/broadcast-channel.ts'
import { PlainSignaling } from '../../signaling/plain-signaling.ts'
import { backgroundChunk, networkChunk } from '../lazy.ts'
import { type CheckedOptions, mayHaveMembersElsewhere } from '../options.ts'
import type { LinkStatus } from './blocked-servers.ts'
import type { ClientTopic } from './network-chunk.ts'

/** All by which a page with a replica finds other members, and thin clients find it. */
export interface PageSignaling extends SignalingSetup {
  readonly clients: ClientTopic
  /** Why the page has no link to other browsers, if that is known. */
  readonly failedStep?: (links: LinkStatus) => string | null
  /** Has this browser ever begun to change the ensemble's secret? */
  readonly hasChanges?: () => Promise<boolean>
  /** Links to other pages of this browser, without a network. */
  readonly exchange: Exchange
  readonly iceServers: MeshOptions['iceServers']
}

/** The same for a page without a replica. */
export type ClientSignaling = Pick<PageSignaling, 'clients' | 'iceServers' | 'end'>

type SignalingOptions = Pick<CheckedOptions, 'ensemble' | 'secret' | 'signaling' | 'iceServers'>

/** Rejects with `UpdateNeeded` if code that is loaded on first use does not arrive. */
export async function setUpSignaling(
  options: SignalingOptions,
  notice: (code: SignalingNotice, message: string) => void,
): Promise<PageSignaling> {
  // First, so that its SharedWorker starts at the same time as the replica's worker.
  const exchange = new PortExchange(() => performance.now())
  // Links to other browsers need WebRTC, and so do all where there is no such worker. Its code is
  // loaded meanwhile. If it does not arrive, each attempt to connect asks for it again.
  if (mayHaveMembersElsewhere(options) || typeof SharedWorker === 'undefined') backgroundChunk().catch(() => undefined)
  const iceServers = await iceServersOf(options, (message) => notice('LinkFailed', message))
  const setup = isLocal(options)
    ? await setUpLocalSignaling(options.ensemble)
    : await (await networkChunk()).setUpPageSignaling(options, notice)
  const end = (): void => {
    exchange.close()
    setup.end()
  }
  return { ...setup, exchange, iceServers, end }
}

/** `notice` is called if the function `iceServers` fails, or if a signaling server is of no use. */
export async function setUpClientSignaling(
  options: SignalingOptions & Pick<CheckedOptions, 'clientKey'>,
  notice: (code: SignalingNotice, message: string) => void = () => undefined,
): Promise<ClientSignaling> {
  const iceServers = await iceServersOf(options, (message) => notice('LinkFailed', message))
  const isOpen = isLocal(options) && options.clientKey === undefined
  const setup = isOpen
    ? await setUpLocalSignaling(options.ensemble)
    : await (await networkChunk()).setUpNetworkClient(options, notice)
  return { ...setup, iceServers }
}

/** Are all members in this browser, and is there no secret? */
const isLocal = (options: SignalingOptions): boolean => !options.secret && !mayHaveMembersElsewhere(options)

async function setUpLocalSignaling(name: string): Promise<Omit<PageSignaling, 'exchange' | 'iceServers'>> {
  const openMedium = (): BroadcastChannelSignaling => new BroadcastChannelSignaling()
  return {
    name,
    topic: name,
    key: null,
    servers: null,
    urls: [],
    acrossBrowsers: false,
    introductions: null,
    signaling: new PlainSignaling(openMedium()),
    clients: { topic: `clients of ${name}`, signaling: new PlainSignaling(openMedium()) },
    mismatchTopic: await mismatchTopic(name),
    openMedium,
    end: () => undefined,
  }
}

async function iceServersOf(
  { iceServers = [] }: SignalingOptions,
  failed: (message: string) => void,
): Promise<MeshOptions['iceServers']> {
  if (typeof iceServers !== 'function') return () => iceServers
  const source = (await networkChunk()).iceSource(iceServers, failed)
  return () => source.servers()
}
