import { type SignalWorker, signalWorker } from './worker.ts'

export { routeOf } from '../member/signaling-setup.ts'
export type { Authorization } from '../server/access.ts'
export type { IceResult, IceServer } from '../server/ice.ts'
export { Ensemble } from './ensemble.ts'
export type { WorkerEnvironment } from './platform.ts'
export { deleteEnsemble, type SignalWorker, type SignalWorkerOptions, signalWorker } from './worker.ts'

/**
 * A ready-made Cloudflare Worker that runs a signaling server without an `authorize` check:
 * `export { default, Ensemble } from 'tabkeeper/cloudflare'`.
 */
const worker: SignalWorker = signalWorker()
export default worker
