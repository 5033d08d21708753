// What a sign-out reports of the other groups, and which secrets localStorage has.
import 'fake-indexeddb/auto'
import { IDBFactory } from 'fake-indexeddb'
import { Window } from 'happy-dom'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { forget } from '../../../src/keeper/admin/forget.ts'
import { changeGroups, groupsOf, importGroups, withCurrent } from '../../../src/keeper/joining/remembered-groups.ts'

// Node is not a browser, and these tests start no replica.
vi.mock('../../../src/keeper/platform.ts', () => ({ checkPlatform: () => undefined }))

const LIST = 'tabkeeper:groups:notes'

beforeEach(() => {
  const { localStorage, StorageEvent } = new Window()
  const request = async (_name: string, ...rest: unknown[]) => (rest.at(-1) as () => unknown)()
  vi.stubGlobal('indexedDB', new IDBFactory())
  vi.stubGlobal('localStorage', localStorage)
  vi.stubGlobal('StorageEvent', StorageEvent)
  vi.stubGlobal('dispatchEvent', () => true)
  vi.stubGlobal('navigator', { locks: { request } })
  vi.spyOn(console, 'warn').mockImplementation(() => undefined)
})
afterEach(() => {
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

const entryOf = (ensemble: string) => ({ ensemble, secret: `secret of ${ensemble}` })
const enter = (ensemble: string) => changeGroups('notes', (groups) => withCurrent(groups, [entryOf(ensemble)]))
const signOut = (ensemble: string) => forget({ ensemble, force: true }, () => expect.unreachable())

test("a sign-out does not report an earlier user's group as this user's", async () => {
  await enter('diary of Ann')
  await enter('team')
  expect((await signOut('team')).kept).toEqual(['diary of Ann'])
  await enter('diary of Bob')
  await enter('choir')
  expect(await signOut('choir')).toEqual({ kept: ['diary of Bob'], keptEarlier: ['diary of Ann'] })
  await enter('notes of Eve')
  expect(await signOut('diary of Bob')).toEqual({ kept: [], keptEarlier: ['diary of Ann'] })
  expect((await groupsOf('notes')).active).toEqual([entryOf('notes of Eve')])
})

test('localStorage keeps only the current group, so a sign-out in a page of 0.9 opens no other', async () => {
  const entries = [entryOf('team'), entryOf('diary')]
  localStorage.setItem(LIST, JSON.stringify(entries))
  await importGroups('notes')
  expect(JSON.parse(localStorage.getItem(LIST) ?? '[]')).toEqual([entryOf('team')])
  expect(await importGroups('notes')).toEqual({ active: entries, kept: [] })
  await signOut('team')
  expect(localStorage.getItem(LIST)).toBeNull()
})
