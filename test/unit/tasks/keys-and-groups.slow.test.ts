import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { withGivenNames } from '../../../src/task-model/records/group-names.ts'
import { storedTaskId } from '../../../src/task-model/task-ids.ts'
import { FileQueueTabs } from './file-queue-tabs.ts'
import { loadTree } from './tree-recording.ts'

let tabs: FileQueueTabs
beforeEach(() => {
  tabs = new FileQueueTabs()
})
afterEach(async () => {
  expect(tabs.problems).toEqual([])
  await tabs.close()
})

const NAMES = ['plain', 'notes/7', 'Ann Lee', '*', 'zookeeper', '__proto__', '😀'.repeat(255)]
const STOPS = { ordered: true, stopOnFailure: true }

describe.each(NAMES)('name %#', (name) => {
  test('is a dedup key and a group', async () => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    const add = (key: string) => tabs.until(queue.add('double', 1, { dedup: { key }, group: name }))
    const first = await add(name)
    expect((await add(name)).id).toBe(first.id)
    expect((await add('notes 7')).id).not.toBe(first.id)
    await tabs.until(queue.worker({ double: (n) => 2 * n }))
    expect(await tabs.until(first.result())).toBe(2)
    expect((await add(name)).id).not.toBe(first.id)
  })

  test.each(['today', '0.6', '0.7', '0.8'])('has its own limits in a configuration of %s', async (release) => {
    // 0.6 has dropped the fields that it did not know, and with them the given names.
    const names = release === '0.6' ? NAMES.map(storedTaskId) : NAMES
    const groups = Object.fromEntries(names.map((one) => [one, STOPS]))
    const config = { maxPending: 50, eachGroup: { ordered: true, stopOnFailure: false }, groups }
    if (release !== 'today') loadTree(tabs, release, 'rewritten-groups')
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    if (release === 'today') await tabs.until(queue.configure(config))
    expect(await tabs.until(queue.config())).toEqual(config)

    const behindFailure = async (group: string) => {
      await tabs.until(queue.add('double', 0, { group }))
      return tabs.until(queue.add('double', 1, { group }))
    }
    const stopped = await behindFailure(name)
    const other = await behindFailure('Ann')
    await tabs.until(queue.worker({ double: (n) => (n === 0 ? Promise.reject(new Error('zero')) : 2 * n) }))
    expect(await tabs.until(other.result())).toBe(2)
    await tabs.pass(1000)
    const { value } = await tabs.until(queue.tasks({ group: name, state: ['waiting', 'blocked'] }).next())
    expect(value).toMatchObject({ id: stopped.id, group: name })

    await tabs.until(queue.configure({ groups: { [name]: { stopOnFailure: false } } }))
    expect(await tabs.until(stopped.result())).toBe(2)
  })

  test('finds its limits in the configuration, so that they can be edited', async () => {
    const { queue } = await tabs.openQueue()
    const other = { weight: 3 }
    const configured = await tabs.until(queue.configure({ groups: { [name]: { concurrency: 0 }, other } }))
    expect(Object.keys(configured.groups ?? {})).toEqual([name, 'other'])
    const { groups = {} } = await tabs.until(queue.configure({ maxPending: 5 }))
    await tabs.until(queue.configure({ groups: { ...groups, [name]: { ...groups[name], weight: 2 } } }))
    expect((await tabs.until(queue.config())).groups).toEqual({ [name]: { concurrency: 0, weight: 2 }, other })
  })
})

test.each([[7], [null], [[{ toString: 1 }, null]]])('a malformed list of names is ignored: %j', (groupNames) => {
  const config = { groups: { a: {} } }
  expect(withGivenNames(config, utf8(JSON.stringify({ groupNames })))).toEqual(config)
})

test('both forms of one name are refused, because one would lose its limits', async () => {
  const { queue } = await tabs.openQueue()
  const groups = { [storedTaskId('Ann Lee')]: { ordered: true }, 'Ann Lee': { weight: 2 } }
  await expect(queue.configure({ groups })).rejects.toMatchObject({ code: 'BadArguments', path: 'groups.Ann Lee' })
})
