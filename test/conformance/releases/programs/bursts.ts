// Many calls that are not awaited. No worker runs meanwhile, so the time is that of storing them.
import type { AddOptions, TaskHandle } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { between, family, listOf, numbers, oneOf, rarely } from './parts.ts'

const calls = fc.record({
  kind: oneOf('add', 'addAll', 'map'),
  size: oneOf(1, 4, 12, 40),
  guard: oneOf('none', 'key', 'key', 'same keys', 'reject', 'replace', 'same ids', 'after', 'missing dependency'),
  group: oneOf('a', 'a', 'b'),
  hasFile: rarely,
})

const plans = fc.record({ isOrdered: oneOf(true, true, true, false), slots: between(1, 3), calls: listOf(calls, 1, 4) })

export const bursts = family(plans, async (world, { isOrdered, slots, calls }) => {
  const { trace } = world
  const { queue, work } = await world.open()
  if (isOrdered) await queue.configure({ eachGroup: { ordered: true } })
  const root = await queue.add('note', { label: 'root', group: 'root' }, { group: 'root' })
  const results: Promise<void>[] = []
  const storing = calls.flatMap(({ kind, size, guard, group, hasFile }, call): Promise<unknown>[] => {
    const items = numbers(size).map((at) => {
      const label = `c${call}.${at}`
      // Only an ordered group promises which of two duplicates comes first.
      const key = isOrdered ? `${group}${at % 7}` : label
      const guards: Record<typeof guard, AddOptions> = {
        none: {},
        key: { dedup: { key: label } },
        'same keys': { dedup: { key } },
        reject: { dedup: { key, mode: 'reject' } },
        replace: { dedup: { key, mode: 'replace' } },
        'same ids': { id: key, onDuplicate: at % 2 === 0 ? 'join' : 'reject' },
        after: { after: [root] },
        'missing dependency': { after: at % 3 === 1 ? ['missing'] : [] },
      }
      const file = hasFile && at === 2 ? new Blob([label]) : null
      return { name: 'note', input: { label, group, file }, options: { group, ...guards[guard] } }
    })
    const follow = (name: string, adding: Promise<Pick<TaskHandle<unknown>, 'result'>>): Promise<unknown> => {
      results.push(
        trace.outcome(
          `outcome of ${name}`,
          adding.then((added) => added.result()),
        ),
      )
      return adding
    }
    if (kind === 'add')
      return items.map(({ name, input, options }) => follow(input.label, queue.add(name, input, options)))
    if (kind === 'addAll') return [follow(`c${call}`, queue.addAll(items))]
    const mapping = queue.map(
      'note',
      items.map(({ input }) => input),
      { group },
    )
    return [follow(`c${call}`, mapping), mapping.then((job) => job.added)]
  })
  // A rejected `addAll` may still be storing, so each group gets a last call that waits for it.
  const last = ['a', 'b'].map((group) => queue.add('note', { label: `last of ${group}`, group }, { group }))
  await Promise.allSettled([...storing, ...last])
  const note = ({ label, group }: { label: string; group: string }): string => {
    trace.count(`runs of ${label}`)
    if (isOrdered) trace.append(`order of group ${group}`, label)
    return label
  }
  await work('page', () => ({ note }), slots)
  await world.pause(60_000)
  await Promise.all([...results, queue.drained()])
})
