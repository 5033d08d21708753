// Finds out which STUN and TURN servers have failed a WebRTC connection.
//
// In a browser without the event `icecandidateerror`, every failure looks like a server that does
// not answer.

/**
 * A server that has yielded no candidate after this many milliseconds counts as silent. The
 * browser's own timeout is longer than a connection attempt.
 */
const SILENT_AFTER = 5000
/** WebRTC's error code for a server that cannot be reached. The others are STUN's. */
const UNREACHABLE = 701
const UNAUTHORIZED = 401

const kindOf = (url: string): string => url.slice(0, 4).toUpperCase()

/** Watches the gathering of candidates. Returns a function that describes each failed server. */
export function watchIce(
  connection: RTCPeerConnection,
  { iceServers = [], iceTransportPolicy }: RTCConfiguration,
): () => readonly string[] {
  const since = performance.now()
  /** One working server of a kind suffices, and errors on further interfaces are normal. */
  const missing = new Set(iceTransportPolicy === 'relay' ? ['TURN'] : ['STUN', 'TURN'])
  const codes = new Map<string, number>()
  let gathering: RTCIceGatheringState = 'new'
  connection.addEventListener('icegatheringstatechange', () => {
    gathering = connection.iceGatheringState
  })
  connection.addEventListener('icecandidate', ({ candidate }) => {
    if (candidate?.candidate.includes(' typ srflx')) missing.delete('STUN')
    if (candidate?.candidate.includes(' typ relay')) missing.delete('TURN')
  })
  connection.addEventListener('icecandidateerror', ({ url, errorCode }) => {
    if (errorCode !== UNREACHABLE || !codes.has(url)) codes.set(url, errorCode)
  })
  return () => {
    const isGathering = gathering === 'gathering'
    if (isGathering && performance.now() - since < SILENT_AFTER) return []
    // Browsers add the default port and transport to the URLs in their errors.
    const errorsOf = (url: string): number[] =>
      [...codes].flatMap(([named, code]) => (named.startsWith(url.replace(/\?.*/, '')) ? code : []))
    return iceServers
      .flatMap(({ urls }) => urls)
      .filter((url) => missing.has(kindOf(url)) && (isGathering || errorsOf(url).length > 0))
      .map((url) => faultOf(url, Math.min(UNREACHABLE, ...errorsOf(url))))
  }
}

function faultOf(url: string, code: number): string {
  const server = `the ${kindOf(url)} server ${url}`
  if (code === UNAUTHORIZED) return `${server} refuses the credentials (code ${code}). Check its secret or password.`
  return code === UNREACHABLE
    ? `${server} does not answer (code ${code}). Check its address, and the firewalls on the way.`
    : `${server} has failed (code ${code}).`
}
