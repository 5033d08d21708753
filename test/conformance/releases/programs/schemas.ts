// An input that a schema accepts or refuses, before or only after it has been stored.
import { z } from 'zod'
import type { AnyTasks, Keeper, TaskHandle } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { family, oneOf, SETTLE } from './parts.ts'

const FIELDS = { date: z.date(), coerced: z.coerce.date(), string: z.string() }

const plans = fc.record({
  field: oneOf('date', 'date', 'coerced', 'string'),
  call: oneOf('add', 'add', 'addAll', 'map'),
  worker: oneOf('own', 'own', 'own, closed', 'own, without the schema', 'other', 'other, without the schema'),
})

export const schemas = family(plans, async (world, { field, call, worker }) => {
  const { trace } = world
  const options = { schemas: { remind: { in: z.object({ at: FIELDS[field] }) } } }
  const { keeper } = await world.open()
  const queue = keeper.queue<AnyTasks>('q', options)
  const working: Keeper = worker.startsWith('own') ? keeper : (await world.open()).keeper
  const started = await working.queue<AnyTasks>('q', worker.endsWith('schema') ? {} : options).worker({
    remind: ({ at }: { at: unknown }) => `${typeof at} in run ${trace.count('runs')}`,
  })
  if (worker === 'own, closed') await started.close()
  const input = { at: new Date(0) }
  const calls: Record<typeof call, () => Promise<Pick<TaskHandle<unknown>, 'result'>>> = {
    add: () => queue.add('remind', input),
    addAll: () => queue.addAll([{ name: 'remind', input }]),
    map: () => queue.map('remind', [input]),
  }
  await trace.outcome(
    'outcome',
    calls[call]().then((added) => added.result({ timeout: 2 * SETTLE })),
  )
})
