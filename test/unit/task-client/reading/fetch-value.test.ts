import { expect, it, vi } from 'vitest'
import type { QueueContext } from '../../../../src/task-model/queue-context.ts'
import { fetchValue } from '../../../../src/task-model/values/files.ts'
import { toOutgoing } from '../../../../src/task-model/values/outgoing.ts'

it('reads a file again if the browser has lost pieces of it on the way to the page', async () => {
  const file = new File(['whole'], 'a.txt')
  const ref = { id: 'a', digest: 'd', size: file.size, type: '', name: file.name }
  const value = toOutgoing('result', file, { bytes: 10_000, spills: true }).value([ref])
  const open = vi.fn().mockResolvedValueOnce(file.slice(3)).mockResolvedValue(file)
  const fetched = (await fetchValue({ client: {}, files: { open } } as unknown as QueueContext, value)) as File
  expect(await fetched.text()).toBe('whole')
})
