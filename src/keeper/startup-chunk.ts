// The lazy chunk that every page loads as soon as its keeper is open, whatever `preload` is.
export { filesBehind } from '../files/port.ts'
export { attend } from './attend.ts'
export { ThinClientServer } from './clients/thin-client-server.ts'
