// What `npm start` serves besides the built files.
import type { Server } from 'node:http'
import type { Plugin } from 'vite'
import { outboxMiddleware } from '../examples/outbox/server.ts'
import { attachSignal } from '../src/node/signal/server.ts'
import { finalSlash } from './final-slash.ts'
import { attachKeptSignal } from './kept-signal.ts'

/** The path of the demo's own signaling server. It stores nothing, so the demo's pages vote. */
export const DEMO_SIGNAL = 'demo-signal'

export const demoBackend: Plugin[] = [
  finalSlash,
  {
    name: 'tabkeeper:demo-backend',
    // Otherwise every unknown address would show a copy of the demo without its scripts.
    config: () => ({ appType: 'mpa' }),
    configurePreviewServer({ middlewares, httpServer, config }) {
      middlewares.use(outboxMiddleware())
      attachKeptSignal(httpServer as Server, config.preview.port)
      // `firstStart` is always safe here, because each browser creates its own ensemble, once.
      const signal = attachSignal(httpServer as Server, { path: `/${DEMO_SIGNAL}`, firstStart: true })
      httpServer.once('close', () => signal.close())
    },
  },
]
