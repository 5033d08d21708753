import { afterEach, expect, it } from 'vitest'
import type { ZnodeClient } from '../../../src/client/api.ts'
import { ensureNode } from '../../../src/client/retrying/nodes.ts'
import { findUses } from '../../../src/files/file-use.ts'
import { Tabs } from '../recipes/tabs.ts'

const tabs = new Tabs()
afterEach(() => tabs.close())

/** Simulates a replica whose tree lags behind: it is empty until a `sync`. */
function lagging(client: ZnodeClient): ZnodeClient {
  let isLevel = false
  return new Proxy(client, {
    get(target, name) {
      const method = Reflect.get(target, name, target)
      if (typeof method !== 'function') return method
      return (...args: readonly { readonly length: number }[]) => {
        if (name === 'sync') isLevel = true
        if (name !== 'multiRead' || isLevel) return method.apply(target, args)
        return Promise.resolve(Array.from({ length: args[0]?.length ?? 0 }, () => ({ op: 'error', error: 'NoNode' })))
      }
    },
  })
}

it('a file does not count as unused only because the tree of its replica lags behind', async () => {
  const { client } = await tabs.open()
  await tabs.until(ensureNode(client, '/tk/files'))
  await tabs.until(client.create('/tk/files/a.new', null, { mode: 'ephemeral' }))
  const uses = await tabs.until(findUses(lagging(client), ['a', 'b']))
  expect([...uses].map(([id, { kind }]) => `${id} ${kind}`)).toEqual(['a pending', 'b unused'])
})
