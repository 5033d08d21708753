import { expect, test } from 'vitest'
import { Deadlines } from '../../../src/task-dispatcher/deadlines.ts'

test('the deadline of a task that has ended is not kept until it is due', () => {
  const open = new Set<string>()
  const deadlines = new Deadlines(({ id }) => open.has(id))
  for (let i = 0; i < 20_000; i++) {
    const id = `t${i}`
    open.add(id)
    deadlines.expires(id, 1e9 + i)
    deadlines.timeout({ wid: 'w', id, attempt: 0 }, 1e9)
    if (i % 100 > 0) open.delete(id)
  }
  const kept = deadlines.take(Number.POSITIVE_INFINITY)
  expect(kept.length).toBeLessThan(2048)
  expect(new Set(kept.filter(({ id }) => open.has(id)).map(({ id }) => id)).size).toBe(200)
})
