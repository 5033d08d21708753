import { expect, it } from 'vitest'
import { TaskIndex } from '../../../src/task-dispatcher/task-index.ts'
import type { TaskFacts } from '../../../src/task-model/task-facts.ts'
import { newFacts } from '../tasks/task-facts.ts'

const facts = (n: number, group: string): TaskFacts => newFacts(`t${n}`, n, { group })

it('tasks that are cancelled before they run leave nothing in memory, whatever their group', () => {
  const tasks = new TaskIndex()
  // No worker takes this one, so that the others never come first.
  tasks.put(facts(1, 'first'), false)
  for (let n = 2; n < 20_000; n++) {
    tasks.put(facts(n, `group ${n % 2 === 0 ? n : 'of many'}`), false)
    tasks.remove(`t${n}`)
  }
  expect(tasks.ready.size).toBeLessThan(2000)
  const [demand] = [...tasks.ready.demands()]
  expect(demand && tasks.ready.next(demand)?.id).toBe('t1')
})
