// A phone that has added items and worked on them is lost, in virtual time.
import { expect, test } from 'vitest'
import { householdOf, loseAfterAdding } from '../../simulation/devices/after-adding.ts'
import { LAPTOP } from '../../simulation/devices/household.ts'

const PHONE = { role: 'working', speed: 1, mbit: 2, space: 1e9, fate: 'staying', when: 0 } as const

test.each(['add', 'map'] as const)('no item is lost with a working phone after %s', async (call) => {
  const runsAgain = async (inputBytes: number, isAfterRun: boolean): Promise<number | undefined> => {
    const work = { items: 8, inputBytes, resultBytes: 200_000, ms: 300 }
    const loss = { work, devices: [LAPTOP, PHONE], call, adder: 1, lost: 1, resolved: 1, delay: 0, isAfterRun }
    const marks: Record<string, number> = {}
    await loseAfterAdding(await householdOf(loss), loss, marks)
    return marks['run again']
  }
  // The phone does the items before it has copied large inputs, but after it has copied small ones.
  await runsAgain(400_000, false)
  expect(await runsAgain(1000, true)).toBeGreaterThan(0)
})
