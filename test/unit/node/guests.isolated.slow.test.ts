// Guests in Node, which reach a member through a real signaling server.
// @module-tag full
import { expect, onTestFinished, test } from 'vitest'
import { workFor } from '../../../src/index.ts'
import { nodeHost, SignalServer } from '../../../src/node/index.ts'
import { closedLater, device, group, PATIENCE } from './node-devices.ts'

const ignore = (): void => undefined

async function serving(slots: number) {
  const keeper = await device({ ...(await group()), create: 'always' })
  const queue = keeper.queue('q')
  await queue.serveGuests({ check: () => true, resultBytesMax: 5000 })
  return { queue, link: await keeper.invitation({ role: 'guest', queue: 'q', tasks: ['work'], slots }) }
}

test('a link admits as many guests as it has slots, and ends with its queue', async () => {
  const { queue, link } = await serving(66)
  const options = { host: await nodeHost({ webRtc: false }), onNotice: ignore }
  const guests = []
  for (let wave = 0; wave < 6; wave++) {
    const joining = Array.from({ length: 11 }, () => workFor(link, { work: ignore }, options).then(closedLater))
    guests.push(...(await Promise.all(joining)))
  }
  const notices: string[] = []
  const stop = new AbortController()
  const onNotice = ({ message }: { message: string }) => void notices.push(message)
  const extra = workFor(link, { work: ignore }, { ...options, onNotice, signal: stop.signal }).catch(ignore)
  await expect.poll(() => notices.join(), PATIENCE).toContain('all slots of its link are taken')
  stop.abort()
  await extra
  expect(await queue.delete()).toBe(true)
  expect(await Promise.all(guests.map(({ ended }) => ended))).toEqual(Array(66).fill('revoked'))
}, 120_000)

test('a guest names the status with which a signaling server refuses it', async () => {
  const { link } = await serving(1)
  const listen = { host: '127.0.0.1', port: 0 }
  const { address } = closedLater(await SignalServer.start({ listen, authorize: () => false }))
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  const signaling = [`ws://127.0.0.1:${address.port}/?token=old`]
  const host = await nodeHost({ webRtc: false })
  const first = await new Promise<{ message: string }>((onNotice) => {
    workFor(link, { work: ignore }, { host, signaling, onNotice, signal: stop.signal }).catch(ignore)
  })
  expect(first.message).toMatch(/\b401\b/)
  expect(first.message).not.toMatch(/is down|token=old/)
})
