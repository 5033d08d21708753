import { expect, test } from 'vitest'
import type { LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { localLink } from '../../../src/replica/links/local-link.ts'

const end = (id: number) => ({ id: id as ReplicaId, about: { incarnation: 1, browser: 'one' } })

test('messages sent before a link within a worker closes arrive first, and the closer receives no more', async () => {
  const [a, b] = localLink(end(1), end(2), [1 as LinkId, 2 as LinkId])
  const seen: string[] = []
  for (const [name, link] of Object.entries({ a, b })) {
    link.onmessages = (messages) => void seen.push(`${name} gets ${messages.map(({ kind }) => kind)}`)
    link.onclose = (reason) => void seen.push(`${name} ends: ${reason}`)
  }
  a.send([{ kind: 'refuse', nonce: 1, reason: 'full' }])
  b.send([{ kind: 'candidate', nonce: 1 }])
  a.close('done')
  a.send([{ kind: 'readmit', nonce: 1 }])
  await Promise.resolve()
  expect(seen).toEqual(['a ends: done', 'b gets refuse', 'b ends: done'])
})
