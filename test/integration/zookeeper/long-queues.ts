// Pages follow a long queue by a watch instead of listing it. ZooKeeper 3.8 sends no zxids with its
// events, and runs the requests of different sessions concurrently.
import assert from 'node:assert/strict'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import type { Hold } from '../../../src/recipes/hold.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { PlainQueue } from '../../../src/recipes/plain-queue.ts'
import type { Stage } from '../../fixtures/recipe-contracts/stage.ts'

const CALLS = 150
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)

export async function longQueues(stage: Stage): Promise<void> {
  const pages = [await stage.page(), await stage.page()]
  let listed = 0
  for (const { client } of pages) {
    const list = client.getChildren.bind(client)
    client.getChildren = async (...call) => {
      const result = await list(...call)
      listed += result.children.length
      return result
    }
  }

  const tokens: number[] = []
  let inside = 0
  const work = async ({ token }: Hold): Promise<void> => {
    assert.equal(++inside, 1)
    assert.ok(token.zxid > (tokens.at(-1) ?? 0))
    tokens.push(token.zxid)
    await stage.pass(0)
    inside--
  }
  // Each caller queues again after its turn, so the queue changes at both ends.
  const twice = (locks: Locks) => locks.request('db', work).then(() => locks.request('db', work))
  await Promise.all(pages.flatMap((page) => range(CALLS / 2).map(() => twice(new Locks(page)))))
  assert.equal(tokens.length, 2 * CALLS)

  const queue = (at: number): PlainQueue => new PlainQueue(pages[at % 2] as (typeof pages)[number], 'mail')
  await Promise.all(range(CALLS).map((at) => queue(0).put(String(at))))
  for (const at of range(CALLS / 3)) {
    await queue(at).put('urgent', { priority: 0 })
    assert.equal(textOrEmpty((await queue(at).take()).data), 'urgent')
    assert.equal(textOrEmpty((await queue(at + 1).take()).data), String(at))
  }
  // A listing for each call would return over 70,000 names.
  assert.ok(listed < 15_000, `${listed} names were listed`)
}
