import SimplePeer from 'simple-peer/simplepeer.min.js'
import { swallow } from '../base/debug.ts'
import type { ToLanes } from '../base/link.ts'
import { pageRelays } from '../base/page-relays.ts'
import { parseNegotiation } from '../signaling/parse-signal.ts'
import {
  CLOSED_BY_PEER,
  type Connection,
  type ConnectionEvents,
  FAILED,
  hasWebRtc,
  NO_WEBRTC,
  type OpenConnection,
  refuse,
  STEPS_MAX,
} from './connection.ts'
import { channelsBy, SPARE } from './data-channels.ts'
import { watchIce } from './ice-faults.ts'
import { Lanes } from './lanes.ts'
import { relayed } from './relay.ts'

/**
 * After every so many connections, this module makes Chromium garbage collect the closed ones.
 * Chromium's limit is 500 per renderer process.
 */
const FORGET_EVERY = 100
/** The size of an allocation outside the JavaScript heap that makes Chromium collect garbage. */
const PRESSURE_BYTES = 64 * 2 ** 20

/**
 * Keeps a page below Chromium's connection limit. Chromium counts a connection until it is garbage
 * collected, and connections alone do not trigger a collection. So it refuses a page's 501st
 * connection even if 500 are closed. A large allocation does trigger a collection.
 */
class ConnectionBudget {
  #made = 0

  /** Call it before each connection. */
  spend(): void {
    this.#made += 1
    if (this.#made % FORGET_EVERY === 0) this.collectClosed()
  }

  /**
   * Makes the browser collect closed connections. Call it when the browser refused one: the next
   * attempt may succeed then.
   */
  collectClosed(): void {
    try {
      void new ArrayBuffer(PRESSURE_BYTES)
    } catch {
      // There is not enough memory. The browser has collected garbage before it reported that.
    }
  }
}

/** All ensembles of a page share this budget. */
const budget = new ConnectionBudget()

/** Opens a WebRTC connection in a browser. */
export const openRtcConnection: OpenConnection = (initiator, iceServers, events) =>
  openConnection({ iceServers: [...iceServers] }, initiator, events)

/**
 * Opens a WebRTC connection only through TURN servers, so that the other side does not learn this
 * side's IP address. Without a TURN server it cannot connect.
 */
export const openRelayedConnection: OpenConnection = (initiator, iceServers, events) =>
  openConnection({ iceServers: [...iceServers], iceTransportPolicy: 'relay' }, initiator, events)

function openConnection(config: RTCConfiguration, initiator: boolean, events: ConnectionEvents): Connection {
  if (!hasWebRtc()) return refuse(NO_WEBRTC, events)
  try {
    return openPeer(config, initiator, events)
  } catch (error) {
    // A blocker may have replaced any part of WebRTC.
    return refuse(String(error), events)
  }
}

/** Makes a connection with simple-peer, whose own data channel stays unused. */
function openPeer(config: RTCConfiguration, initiator: boolean, events: ConnectionEvents): Connection {
  budget.spend()
  const peer = new SimplePeer({ initiator, trickle: true, config })
  const connection = peer._pc
  // simple-peer has no RTCPeerConnection if the browser refused to create one.
  if (connection === undefined) budget.collectClosed()
  const lanes = connection && lanesOf(connection, config, initiator)
  let open = true
  let steps = 0
  let why = 'the connection closed'
  const close = (): void => {
    if (!open) return
    open = false
    pageRelays.delete(peer)
    lanes?.close()
    // simple-peer closes the connection in a microtask, which never runs in a page that is being
    // left. So close it here first.
    connection?.close()
    peer.destroy()
  }
  const end = (reason: string): void => {
    if (!open) return
    close()
    events.onclose(reason)
  }
  peer.on('error', ({ code = '', message }: Error & { readonly code?: string }) => {
    if (/^ERR_(ICE_)?CONNECTION_FAILURE$/.test(code)) why = FAILED
    // Chromium reports the SCTP abort with which a peer closes its connection as an error.
    else why = message.startsWith('User-Initiated Abort') ? CLOSED_BY_PEER : message
  })
  peer.on('close', () => end(why))
  peer.on('signal', (step) => {
    const data = parseNegotiation(toPlain(step))
    if (open && data !== null) events.onsignal(data)
  })
  connection?.addEventListener('iceconnectionstatechange', () => {
    if (connection.iceConnectionState === 'connected') events.onroute?.('direct')
  })
  // ICE may first succeed through TURN and find a direct path a little later.
  const reportRoute = (): void => {
    if (connection?.connectionState === 'connected') routeOf(connection).then(events.onroute, swallow())
  }
  connection?.addEventListener('connectionstatechange', () => {
    connection.sctp?.transport.iceTransport?.addEventListener('selectedcandidatepairchange', reportRoute)
    reportRoute()
  })
  if (connection !== undefined && lanes !== undefined && !peer.destroyed) {
    const { control, bulk, files, talk } = channelsBy((terms) => channelOf(connection, terms))
    events.onchannels({ control, bulk, files, talk, spare: channelOf(connection, SPARE), lanes: lanes.port }, () => {
      if (open) pageRelays.add(peer)
      return { control: relayed(control), bulk: relayed(bulk), files: relayed(files), talk: relayed(talk) }
    })
  }
  return {
    signal: (data) => {
      if (!open) return
      steps += 1
      if (steps > STEPS_MAX) return end('too many signals for one attempt')
      try {
        peer.signal(data)
      } catch (error) {
        end(`an invalid signal: ${String(error)}`)
      }
    },
    close,
    iceFaults: connection === undefined ? () => [] : watchIce(connection, config),
  }
}

/** Returns the port through which the worker gets lanes. */
function lanesOf(
  main: RTCPeerConnection,
  { iceServers = [], iceTransportPolicy }: RTCConfiguration,
  initiator: boolean,
): { readonly port: MessagePort; close(): void } {
  const { port1: port, port2 } = new MessageChannel()
  const connect = (config: RTCConfiguration): RTCPeerConnection => {
    budget.spend()
    return new RTCPeerConnection(config)
  }
  const isDirect = async (): Promise<boolean> => iceTransportPolicy !== 'relay' && (await routeOf(main)) === 'direct'
  const lanes = new Lanes({ port, initiator, iceServers, connect, isDirect })
  port.onmessage = ({ data }: MessageEvent<ToLanes>) => {
    if (main.signalingState !== 'closed') lanes.handle(data)
  }
  const close = (): void => {
    port.close()
    lanes.close()
  }
  return { port: port2, close }
}

/** Resolves with the route of the candidate pair that the connection uses. */
async function routeOf(connection: RTCPeerConnection): Promise<'direct' | 'turn'> {
  const stats = await connection.getStats()
  const all = [...stats.values()]
  // Firefox marks the pair itself, and the other engines name it in the transport's statistics.
  const id = all.find(({ type }) => type === 'transport')?.selectedCandidatePairId
  const pair = stats.get(id) ?? all.find(({ selected }) => selected === true)
  const ends = [pair?.localCandidateId, pair?.remoteCandidateId].map((end) => stats.get(end))
  return ends.some((end) => end?.candidateType === 'relay' || end?.relayProtocol) ? 'turn' : 'direct'
}

function channelOf(
  connection: RTCPeerConnection,
  { label, id }: { readonly label: string; readonly id: number },
): RTCDataChannel {
  const channel = connection.createDataChannel(label, { negotiated: true, id, ordered: true })
  channel.binaryType = 'arraybuffer'
  return channel
}

/** Descriptions and candidates are platform objects with getters. Signals need plain data. */
const toPlain = (step: unknown): unknown => JSON.parse(JSON.stringify(step))
