export { filesBehind } from '../files/port.ts'
export { openRelayedConnection, openRtcConnection } from '../mesh/rtc-connection.ts'
export { nameDevices, withDevices } from './admin/device-names.ts'
export { forget } from './admin/forget.ts'
export { inspection } from './admin/inspection.ts'
export { checkVoters, stepDown } from './admin/leadership.ts'
export { noQuorum } from './admin/no-quorum.ts'
export { demandForce, heldEnsembleToFork, startFork } from './admin/recover.ts'
export { offerCopies } from './admin/set-aside.ts'
export { attend } from './attend.ts'
export { ThinClientServer } from './clients/thin-client-server.ts'
export { openGroup } from './joining/groups.ts'
export { invitationOf, invite, joining, revoke } from './joining/invitation.ts'
export { changeSecret } from './secret/change-secret.ts'
export { finishChange } from './secret/handover.ts'

// This file is loaded with a dynamic `import()`, so bundlers put its code into a separate file (a
// *chunk*). It holds what is not needed to open a keeper, but may be needed afterwards. Every page
// loads it as soon as its keeper is open, because the page may be offline later.
