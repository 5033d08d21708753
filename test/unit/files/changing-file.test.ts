import { expect, test } from 'vitest'
import { type Folder, FolderStore } from '../../../src/files/folder-store.ts'

/** A store whose only file fails every read with an error of this name. */
function failingWith(name: string): FolderStore {
  const fail = (): Promise<never> => Promise.reject(new DOMException('no', name))
  const folder: Pick<Folder, 'find'> = { find: async () => ({ size: 100, read: fail, content: fail }) }
  return new FolderStore(folder as Folder)
}

test('a file that another tab is writing counts as incomplete', async () => {
  expect(await failingWith('NotReadableError').find('a')).toBeNull()
})

test('any other error of a read is reported', async () => {
  await expect(failingWith('SecurityError').find('a')).rejects.toMatchObject({ name: 'SecurityError' })
})
