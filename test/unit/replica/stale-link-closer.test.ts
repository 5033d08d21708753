import { expect, test } from 'vitest'
import { StaleLinkCloser } from '../../../src/replica/links/stale-link-closer.ts'

/**
 * The links of a worker with a timer every 250 ms. `pass` lets time pass; moving `clock` alone is a
 * sleep.
 */
function worker() {
  const clock = { now: 0, wall: 1_700_000_000_000 }
  const ticks = new Set<() => void>()
  const links = new StaleLinkCloser({
    now: () => clock.now,
    wall: () => clock.wall,
    every: (_, tick) => {
      ticks.add(tick)
      return () => ticks.delete(tick)
    },
  })
  const closed: string[] = []
  const add = (name: string) => links.add(() => closed.push(name))
  const pass = (ms: number, meanwhile: () => void = () => undefined): void => {
    for (let left = ms; left > 0; left -= 250) {
      clock.now += 250
      clock.wall += 250
      meanwhile()
      for (const tick of ticks) tick()
    }
  }
  return { clock, ticks, closed, add, pass }
}

test('after a sleep the links that stay silent are closed, whatever was received before waking', () => {
  for (const monotonic of [20_000, 0]) {
    const { clock, closed, add, pass } = worker()
    const [dead, alive] = [add('dead'), add('alive')]
    pass(1000, alive.received)
    // On most systems only the wall clock goes on while the machine sleeps.
    clock.now += monotonic
    clock.wall += 20_000
    // This frame arrived during the sleep.
    dead.received()
    pass(250, alive.received)
    add('new')
    pass(3000, alive.received)
    expect(closed).toEqual(['dead'])
  }
})

test('an idle link stays open if the machine has not slept', () => {
  const { clock, closed, add, pass } = worker()
  add('idle')
  pass(60_000)
  clock.now += 3000
  clock.wall += 3000
  pass(5000)
  expect(closed).toEqual([])
})

test('there is a timer only while there are links', () => {
  const { ticks, add } = worker()
  const [one, two] = [add('one'), add('two')]
  one.closed()
  expect(ticks.size).toBe(1)
  two.closed()
  expect(ticks.size).toBe(0)
})
