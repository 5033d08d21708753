import { describe, expect, test, vi } from 'vitest'
import { failureOf } from '../../../src/task-model/records/failure.ts'
import { RunLife } from '../../../src/task-worker/run-life.ts'
import { ACTIVE, nextPhase, nextStatus, type Phase, type Step } from '../../../src/task-worker/run-state.ts'
import { ManualClock } from '../client/scripted-server.ts'

type Event = Parameters<typeof nextStatus>[1]

const phaseAfter = (steps: string): Phase | undefined =>
  (steps.split(' ') as Step[]).reduce<Phase | undefined>((phase, step) => phase && nextPhase(phase, step), 'preparing')

describe('the phase of a run', () => {
  test.each([
    ['a regular run', 'start commit'],
    ['a prefetched run with files', 'fetch enqueue grant start release commit'],
    ['a run that is refused a slot', 'enqueue dequeue commit'],
    ['a run that is stopped during its fetch', 'fetch commit'],
    ['a retry in place', 'start backOff enqueue dequeue start commit'],
    ['a run whose first commit is refused', 'start commit retry commit'],
  ])('reaches the commit in %s', (_, steps) => {
    expect(phaseAfter(steps)).toBe('committing')
    expect(phaseAfter(`${steps} end`)).toBe('ended')
  })

  test.each(['start commit release', 'enqueue grant start release start', 'start end commit'])(
    'refuses the last step of "%s"',
    (steps) => expect(phaseAfter(steps)).toBeUndefined(),
  )
})

describe('the status of a run', () => {
  test.each([
    ['Cancelled', 'cancelling', 'Cancelled', null],
    ['Cancelled Cancelled', 'cancelling', 'Cancelled', null],
    ['Cancelled GiveUp', 'stopped', 'Cancelled', 'Cancelled'],
    ['Cancelled Timeout', 'stopped', 'Cancelled', 'Timeout'],
    ['Cancelled Closing', 'stopped', 'Cancelled', 'Closing'],
    ['Cancelled LeaseLost', 'stopped', 'Cancelled', 'LeaseLost'],
    ['Timeout', 'timedOut', 'Timeout', 'Timeout'],
    ['Timeout Timeout', 'timedOut', 'Timeout', 'Timeout'],
    ['Timeout Cancelled', 'stopped', 'Timeout', 'Timeout'],
    ['Timeout Closing', 'stopped', 'Timeout', 'Timeout'],
    ['Timeout LeaseLost', 'stopped', 'Timeout', 'Timeout'],
    ['Closing', 'stopped', 'Closing', 'Closing'],
    ['LeaseLost', 'stopped', 'LeaseLost', 'LeaseLost'],
    ['Closing Timeout Cancelled GiveUp LeaseLost', 'stopped', 'Closing', 'Closing'],
  ])('after %s is %s', (events, name, abortCode, outcomeCode) => {
    expect((events.split(' ') as Event[]).reduce(nextStatus, ACTIVE)).toEqual({ name, abortCode, outcomeCode })
  })
})

describe('a RunLife', () => {
  const PATIENCE = 1000
  const newLife = (clock = new ManualClock()): RunLife => new RunLife(clock, () => PATIENCE)

  test('releases its slot once, and cancels only the wait of its current phase', () => {
    const life = newLife()
    const [earlier, current, releaseSlot] = [vi.fn(), vi.fn(), vi.fn()]
    life.step('enqueue', { cancelWait: earlier })
    life.step('grant', { cancelWait: current, releaseSlot })
    life.stop('Closing')
    life.step('start')
    expect([earlier, current, releaseSlot].map(({ mock }) => mock.calls.length)).toEqual([0, 1, 0])
    for (const step of ['commit', 'release', 'retry', 'commit', 'end'] as const) life.step(step)
    expect(releaseSlot).toHaveBeenCalledOnce()
  })

  test.each(['before', 'after'])('reports the first reason on a signal that is created %s the stop', (when) => {
    const life = newLife()
    if (when === 'before') expect(life.signal.aborted).toBe(false)
    life.stop('Cancelled')
    life.stop('LeaseLost')
    expect([life.signal.reason.code, life.storingSignal.reason.code]).toEqual(['Cancelled', 'Cancelled'])
  })

  test('lets a run store its results after a timeout, and reports when it has ended', async () => {
    const life = newLife()
    life.timeOut('too slow')
    const { reason } = life.signal
    expect(reason).toMatchObject({ name: 'RunEndedError', code: 'Timeout', message: 'too slow' })
    expect(JSON.stringify(failureOf(reason))).not.toContain('"stored"')
    expect(life.storingSignal.aborted).toBe(false)
    expect(await Promise.race([reason.stored, 'storing'])).toBe('storing')
    life.stop('LeaseLost')
    expect(life.storingSignal.reason.code).toBe('LeaseLost')
    for (const cleanUp of life.cleanUps) cleanUp()
    expect(await Promise.race([reason.stored, 'storing'])).toBeUndefined()
  })

  test.each([
    ['gives up a cancelled handler that continues', true, 'Cancelled'],
    ['keeps waiting for the outcome of a cancelled handler that has ended', false, null],
  ])('%s', async (_, continues, outcomeCode) => {
    const clock = new ManualClock()
    const life = newLife(clock)
    life.isHandling = true
    life.stop('Cancelled')
    await clock.advance(PATIENCE - 1)
    expect(life.status.name).toBe('cancelling')
    if (!continues) life.isHandling = false
    await clock.advance(1)
    expect(life.status.outcomeCode).toBe(outcomeCode)
  })
})
