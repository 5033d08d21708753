// @module-tag full
import { expect, it } from 'vitest'
import { runVirtualModel, runVirtualPhotos } from '../../simulation/virtual-pool/virtual-files.ts'

const LINE = { roundTrip: 80, mbit: 20 }

it.each([12, 30])(
  'a file that %i devices need is sent about three times at most, and relayed as it arrives',
  async (devices) => {
    const { left, passedOn, took, oneCopy } = await runVirtualModel({ ...LINE, devices }, 10e6)
    expect(Math.max(left, passedOn)).toBeLessThan(3.5)
    expect(took / oneCopy).toBeLessThan(5)
  },
)

it('photos are uploaded once by their origin, and not at all if it processes them itself', async () => {
  const job = { ...LINE, devices: 4, photos: 16 }
  expect((await runVirtualPhotos({ ...job, worksAtOrigin: false })).left).toBeLessThan(1.05)
  const { left, ranAtOrigin } = await runVirtualPhotos({ ...job, worksAtOrigin: true })
  expect(ranAtOrigin).toBeGreaterThan(3)
  expect(left).toBeLessThan(0.9)
})
