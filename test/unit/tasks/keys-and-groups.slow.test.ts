import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { withGivenNames } from '../../../src/task-model/records/group-names.ts'
import { storedTaskId } from '../../../src/task-model/task-ids.ts'
import { RECENT, RELEASE_0_6, type Release } from '../../simulation/tasks/releases.ts'
import { type Jobs, QueueTabs } from './queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  expect(tabs.problems).toEqual([])
  await tabs.close()
})

describe.each(['plain', 'notes/7', 'Ann Lee', '*', 'zookeeper', '__proto__', '😀'.repeat(255)])('name %#', (name) => {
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

  test('has its own limits, which older tabs preserve', async () => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    const groups = { [name]: { ordered: true, stopOnFailure: true } }
    const config = await tabs.until(queue.configure({ maxPending: 50, eachGroup: { ordered: true }, groups }))
    const rewriteWith = async (release: Release) => {
      const old = new release.TaskQueue<Jobs>(await tabs.open(undefined, undefined, release.Client), 'q')
      await tabs.until(old.configure(await tabs.until(old.config())))
      return tabs.until(queue.config())
    }
    for (const [, release] of RECENT) expect(await rewriteWith(release)).toEqual(config)
    // 0.6 drops the fields that it does not know, and with them the given names.
    expect(await rewriteWith(RELEASE_0_6)).toEqual({
      ...config,
      groups: { [storedTaskId(name)]: config.groups?.[name] },
    })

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

    await tabs.until(queue.configure({ groups: { ...config.groups, [name]: { ordered: true } } }))
    expect(await tabs.until(stopped.result())).toBe(2)
  })

  test('finds its limits in the configuration, so that they can be edited', async () => {
    const { queue } = await tabs.openQueue()
    const configured = await tabs.until(queue.configure({ groups: { [name]: { concurrency: 0 }, other: {} } }))
    expect(Object.keys(configured.groups ?? {})).toEqual([name, 'other'])
    const { groups = {} } = await tabs.until(queue.configure({ maxPending: 5 }))
    await tabs.until(queue.configure({ groups: { ...groups, [name]: { ...groups[name], weight: 2 } } }))
    expect((await tabs.until(queue.config())).groups).toEqual({ [name]: { concurrency: 0, weight: 2 }, other: {} })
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
