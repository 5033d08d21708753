import 'fake-indexeddb/auto'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { type SecretChange, storedChanges, updateChanges } from '../../../src/keeper/secret/stored-changes.ts'
import { MemoryLocks } from '../storage/locks.ts'

const changeTo = (child: string): SecretChange => ({
  parent: 'parent' as EnsembleId,
  child: child as EnsembleId,
  secrets: { old: 'old', next: child },
})

beforeEach(() => {
  vi.stubGlobal('navigator', { userAgent: 'Chrome/140', locks: new MemoryLocks() })
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
})

/** Only fake-indexeddb has this method, which aborts with the named error. */
const refuse = (transaction: IDBTransaction): void =>
  (transaction as unknown as { _abort(name: string): void })._abort('QuotaExceededError')

/** Replaces one change by another, and aborts so many transactions for lack of space. */
async function replace(name: string, times: number): Promise<unknown> {
  await updateChanges(name, [], changeTo('first'))
  const { put } = IDBObjectStore.prototype
  let left = times
  vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: IDBObjectStore, value) {
    const request = put.call(this, value)
    if (left-- > 0) request.addEventListener('success', () => refuse(this.transaction))
    return request
  })
  return updateChanges(name, [changeTo('first')], changeTo('second'))
}

it('stores a change of the secret although a measurement had taken the space', async () => {
  await replace('measured', 1)
  expect(await storedChanges('measured')).toEqual([changeTo('second')])
})

it('creates the database although a measurement had taken the space', async () => {
  const { createObjectStore } = IDBDatabase.prototype
  vi.spyOn(IDBDatabase.prototype, 'createObjectStore').mockImplementationOnce(function (this: IDBDatabase, ...args) {
    const store = createObjectStore.apply(this, args)
    store.count().addEventListener('success', () => refuse(store.transaction))
    return store
  })
  await updateChanges('new', [], changeTo('first'))
  expect(await storedChanges('new')).toEqual([changeTo('first')])
})

it('rejects with QuotaExceeded, and keeps the stored change, if the disk is full', async () => {
  await expect(replace('full', Number.POSITIVE_INFINITY)).rejects.toMatchObject({ code: 'QuotaExceeded' })
  expect(await storedChanges('full')).toEqual([changeTo('first')])
})
