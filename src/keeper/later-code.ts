export { filesBehind } from '../files/port.ts'
export { openRelayedConnection, openRtcConnection } from '../mesh/rtc-connection.ts'
export { keepName, nameDevices, withDevices } from './device-names.ts'
export { forget } from './forget.ts'
export { inspection } from './inspection.ts'
export { invite, joining } from './invitation.ts'
export { noQuorum } from './no-quorum.ts'
export { offerCopies } from './set-aside.ts'
export { endWhenForgotten } from './signed-out.ts'
export { ThinClientServer } from './thin-client-server.ts'

// What no page needs to open its keeper, and some need afterwards. Each page loads it as soon as
// its keeper is open, because it may be offline when it needs it.
