// The public API of `tabkeeper/service-worker`: that of `tabkeeper`, and the host.
export * from '../index.ts'
export { workerHost } from './host.ts'
