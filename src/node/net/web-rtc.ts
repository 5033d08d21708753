// Loads the optional package that gives Node WebRTC.
import { KeeperError } from '../../base/errors.ts'
import { parseIceServers } from '../../base/ice-servers.ts'
import type { IceServers } from '../../member/in-process-member.ts'
import { checkIceServers, type NativeWebRtc } from '../../member/links/native-connection.ts'

/** The name is a variable, so that no bundler follows the import. */
const WEBRTC = 'node-datachannel'

/** Calls `notice` and returns null if the package is missing or fails to load. */
export async function loadWebRtc(notice: (message: string, isMissing: boolean) => void): Promise<NativeWebRtc | null> {
  try {
    const [{ PeerConnection }, { RTCDataChannel }] = await Promise.all([import(WEBRTC), import(`${WEBRTC}/polyfill`)])
    return { PeerConnection, RTCDataChannel }
  } catch (error) {
    const isMissing = (error as { readonly code?: string }).code === 'ERR_MODULE_NOT_FOUND'
    const why = isMissing ? 'is not installed' : `does not run here (${String(error)})`
    notice(`${WEBRTC} ${why}: the signaling server carries the links to pages.`, isMissing)
    return null
  }
}

/** Throws Unsupported if there are ICE servers but no WebRTC, and BadArguments if it refuses one. */
export function demandUsable(webRtc: NativeWebRtc | null, iceServers: IceServers = []): void {
  const { servers, unusable } = parseIceServers(iceServers)
  const listed = [...servers, ...unusable.map((urls) => ({ urls }))]
  if (webRtc === null && (typeof iceServers === 'function' || listed.length > 0))
    throw new KeeperError('Unsupported', `iceServers (--ice) need WebRTC: npm install ${WEBRTC}`)
  // If `iceServers` is a function, its results cannot be checked yet. A bad result makes only the
  // connection that uses it fail.
  if (webRtc !== null) checkIceServers(webRtc, listed)
}
