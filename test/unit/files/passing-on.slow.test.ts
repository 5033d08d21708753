import { expect, it } from 'vitest'
import { runVirtualModel, runVirtualPhotos } from '../../../bench/pool/virtual-files.ts'

const LINE = { roundTrip: 80, mbit: 20 }

it('a file that twelve devices need is sent at most three times by each, and relayed as it arrives', async () => {
  const { left, passedOn, took, oneCopy } = await runVirtualModel({ ...LINE, devices: 12 }, 8e6)
  expect(Math.max(left, passedOn)).toBeLessThan(3.5)
  expect(took / oneCopy).toBeLessThan(5)
}, 60_000)

it('photos are uploaded once by their origin, and not at all if it processes them itself', async () => {
  const job = { ...LINE, devices: 4, photos: 16 }
  expect((await runVirtualPhotos({ ...job, worksAtOrigin: false })).left).toBeLessThan(1.05)
  const { left, ranAtOrigin } = await runVirtualPhotos({ ...job, worksAtOrigin: true })
  expect(ranAtOrigin).toBeGreaterThan(3)
  expect(left).toBeLessThan(0.9)
}, 60_000)
