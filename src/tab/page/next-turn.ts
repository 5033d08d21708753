/**
 * The delay of a fallback timer, in milliseconds. WebKit loses a port's message if the process that
 * forwards it exits, and newer versions close the port too.
 */
const LOST_AFTER = 1000

const turns: (() => void)[] = []
let channel: MessageChannel | null = null

/** Calls `act` in a later task of the event loop, after the messages that are already queued. */
export function nextTurn(act: () => void): void {
  if (turns.push(act) > 1) return
  channel ??= new MessageChannel()
  const { port1, port2 } = channel
  const run = (): void => {
    clearTimeout(timer)
    // In Node a port with a listener would keep the process alive, and in Deno even one without.
    port1.onmessage = null
    Reflect.get(port1, 'unref')?.call(port1)
    for (const turn of turns.splice(0)) turn()
  }
  const timer = setTimeout(() => {
    channel = null
    run()
  }, LOST_AFTER)
  port1.onmessage = run
  port2.postMessage(null)
}
