import { vi } from 'vitest'
import type { ZnodeClient } from '../../../src/client/api.ts'

const METHODS = ['getData', 'getChildren', 'exists', 'multiRead', 'setData', 'multi', 'watch'] as const

/** Returns a function that returns the client's requests since its last call, as `method path`. */
export function countRequests(client: ZnodeClient): () => string[] {
  const spies = METHODS.map((method) => vi.spyOn(client, method))
  return () =>
    spies.flatMap((spy, at) => {
      const requests = spy.mock.calls.map(([path]) => `${METHODS[at]} ${path}`)
      spy.mockClear()
      return requests
    })
}
