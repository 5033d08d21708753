import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import { simplePeer } from '../../scripts/simple-peer.ts'
import type { Negotiation } from '../../src/signaling/signal.ts'
import { expect, type Page, test } from './fixtures.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '../..')

declare global {
  interface Window {
    rtc: typeof import('../../src/mesh/rtc-connection.ts')
  }
}

/** `window.rtc` is `rtc-connection.ts` with simple-peer as the package ships it. */
async function load(page: Page): Promise<void> {
  const built = await build({
    root: top,
    configFile: false,
    logLevel: 'warn',
    plugins: [simplePeer()],
    build: {
      write: false,
      minify: false,
      lib: { entry: 'src/mesh/rtc-connection.ts', formats: ['iife'], name: 'rtc' },
    },
  })
  const [first] = [built].flat()
  if (first === undefined || !('output' in first)) throw new Error('The module was not built in one go.')
  await page.addScriptTag({ content: `${first.output[0].code}\nwindow.rtc = rtc` })
}

test('two peers connect, send over both channels, and notice when the other closes @story', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await load(page)
  const seen = await page.evaluate(async () => {
    const signals: string[] = []
    const ended: string[] = []
    const open = (initiator: boolean, say: (step: Negotiation) => void) => {
      let channels: RTCDataChannel[] = []
      const pair = window.rtc.openRtcConnection(initiator, [], {
        onchannels: ({ control, bulk }) => {
          channels = [control, bulk] as RTCDataChannel[]
        },
        onsignal: (step) => {
          signals.push(`${initiator ? 'dialer' : 'other'} ${step.type}`)
          say(step)
        },
        onclose: (reason) => ended.push(reason),
      })
      return { pair, channels }
    }
    const dialer = open(true, (step) => other.pair.signal(step))
    const other = open(false, (step) => dialer.pair.signal(step))
    const heard = other.channels.map(
      (channel) => new Promise((resolve) => channel.addEventListener('message', ({ data }) => resolve(data))),
    )
    for (const [at, channel] of dialer.channels.entries()) {
      channel.addEventListener('open', () => channel.send(`word ${at}`))
    }
    const words = await Promise.all(heard)
    // This is longer than simple-peer takes to read the statistics of a new connection.
    await new Promise((resolve) => setTimeout(resolve, 500))
    const early = [...ended]
    dialer.pair.close()
    while (ended.length === 0) await new Promise((resolve) => setTimeout(resolve, 20))
    return { words, early, ended, kinds: [...new Set(signals)].sort() }
  })
  expect(seen).toEqual({
    words: ['word 0', 'word 1'],
    early: [],
    ended: [expect.any(String)],
    kinds: ['dialer candidate', 'dialer offer', 'other answer', 'other candidate'],
  })
})

test('a peer that gets an invalid signal reports why it closes', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await load(page)
  const reason = await page.evaluate(
    () =>
      new Promise((resolve) => {
        const pair = window.rtc.openRtcConnection(false, [], {
          onchannels: () => undefined,
          onsignal: () => undefined,
          onclose: resolve,
        })
        pair.signal({ type: 'offer', sdp: 'no description' })
      }),
  )
  expect(reason).toMatch(/SessionDescription|SDP/)
})
