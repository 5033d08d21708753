// A service worker or dedicated worker that evaluates what a test sends it: see worker-scripts.ts.
import * as tabkeeper from '../../../src/service-worker/index.ts'

/** `troubles` has the errors that nothing has caught. */
const troubles: string[] = []
addEventListener('error', ({ message }) => troubles.push(message))
addEventListener('unhandledrejection', ({ reason }) => troubles.push(String(reason?.stack ?? reason)))
Object.assign(globalThis, { tabkeeper, troubles })

addEventListener('message', (event: MessageEvent<string> & { waitUntil?(work: Promise<unknown>): void }) => {
  const answered = Promise.resolve()
    .then(() => new Function(`return ${event.data}`)())
    .then(
      (value) => ({ value }),
      (error) => ({ error: `${error.code ?? error.name}: ${error.message}` }),
    )
    .then((answer) => event.ports[0]?.postMessage(answer))
  event.waitUntil?.(answered)
})
