import { afterEach, expect, test, vi } from 'vitest'
import { TestEnsemble } from '../../../src/testing/index.ts'

const ensemble = new TestEnsemble()
afterEach(async () => {
  vi.useRealTimers()
  await ensemble.close()
})

async function listen(): Promise<unknown[]> {
  const heard: unknown[] = []
  const channel = (await ensemble.open()).channel('results')
  channel.onmessage = ({ data }) => heard.push(data)
  return heard
}

test.each([
  ['stays open', false, 1_000_000],
  ['is closed too', true, 1_000_000],
])('close() sends what was posted to a new channel that %s', async (_, closesChannel, size) => {
  const heard = await listen()
  const popup = await ensemble.open()
  const channel = popup.channel('results')
  const messages = ['first', new Blob(['second']), new Uint8Array(size), 'last']
  for (const message of messages) channel.postMessage(message)
  if (closesChannel) channel.close()
  await popup.close()
  await vi.waitFor(() => expect(heard).toHaveLength(4), 60_000)
  expect([heard[0], await (heard[1] as Blob).text(), (heard[2] as Uint8Array).length, heard[3]]).toEqual([
    'first',
    'second',
    size,
    'last',
  ])
})

test('a large message arrives although its channel is closed immediately', async () => {
  const heard = await listen()
  const channel = (await ensemble.open()).channel('results')
  channel.postMessage(new Uint8Array(1_000_000))
  channel.close()
  await vi.waitFor(() => expect(heard).toHaveLength(1), 60_000)
})

test.each([1, 2, 3])('%i keepers that have just posted close without a timer', async (count) => {
  const keepers = []
  for (let n = 0; n < count; n++) keepers.push(await ensemble.open())
  vi.useFakeTimers()
  for (const keeper of keepers) keeper.channel('results').postMessage('bye')
  await ensemble.close()
  expect(keepers.map(({ state }) => state)).toEqual(keepers.map(() => 'closed'))
})

test('close() gives up a message whose Blob is never read', async () => {
  const heard = await listen()
  const popup = await ensemble.open()
  const channel = popup.channel('results')
  await vi.waitFor(() => expect(channel.others).toHaveLength(1), 60_000)
  vi.useFakeTimers()
  const blob = new Blob(['stuck'])
  blob.arrayBuffer = () => new Promise(() => undefined)
  channel.postMessage(blob)
  const closing = popup.close()
  await vi.advanceTimersByTimeAsync(2900)
  expect(popup.state).toBe('connected')
  await vi.advanceTimersByTimeAsync(100)
  await closing
  expect(heard).toEqual([])
})
