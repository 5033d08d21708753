// What the recordings of signaling servers contain, and the programs that write it.
import { equal } from 'node:assert/strict'
import { APPEND, FLAGS } from '../../../src/base/server-log-protocol.ts'
import { Client, type Message, SNAPSHOT } from './client.ts'

export const TOPICS = {
  /** Its log has BLOCKS. */
  whole: 'a1'.repeat(16),
  /** Its secret was changed to that of `whole`. */
  retired: 'b2'.repeat(16),
  /** Its log has two blocks, and then the first block of a record that was never completed. */
  cut: 'c3'.repeat(16),
  /** Its log has an uploaded snapshot, which has replaced three blocks, and then one block. */
  uploaded: 'd4'.repeat(16),
  /** Its log has one block, from a page that did not name its ensemble in the server's URL. */
  unnamed: 'e5'.repeat(16),
} as const

export const blockOf = (n: number): Buffer => Buffer.alloc(100 + 3000 * n, `block ${n} `)
export const BLOCKS: readonly Buffer[] = Array.from({ length: 20 }, (_, n) => blockOf(n))
export const UPLOADED: Buffer = Buffer.alloc(500, 'uploaded ')

export async function ask(url: string, route: string, message: object): Promise<Message> {
  const client = await Client.to(url, route)
  return client.ask(message).finally(() => client.close())
}

async function write(client: Client, blocks: readonly Buffer[]): Promise<Client> {
  for (const [n, block] of blocks.entries())
    equal((await client.append(n === 0 ? SNAPSHOT : APPEND, block)).type, 'stored')
  return client
}

/** Reports that the ensemble of `TOPICS.whole` exists. */
export async function storeFounded(url: string): Promise<void> {
  await ask(url, TOPICS.whole, { type: 'founded', topic: TOPICS.whole, ensemble: TOPICS.whole })
}

/** Writes the log of `TOPICS.unnamed`. A Worker refuses such a connection. */
export async function storeUnnamed(url: string): Promise<void> {
  const client = await Client.to(url, null)
  await client.ask({ type: 'keep', topic: TOPICS.unnamed, ensemble: TOPICS.unnamed })
  await write(client, [blockOf(0)])
}

/** Writes the other logs, and returns the server's summary of `TOPICS.whole`. */
export async function storeLogs(url: string): Promise<Message> {
  const { whole, retired, cut, uploaded } = TOPICS
  await storeFounded(url)
  await write(await Client.log(url, whole), BLOCKS)
  await ask(url, whole, { type: 'retire', topic: retired, next: `${whole}/${whole}` })

  const compacting = await write(await Client.log(url, uploaded), BLOCKS.slice(0, 3))
  equal((await compacting.upload(UPLOADED, blockOf(3)))['refused'], undefined)

  // This connection stays open, because the server discards the record when it closes.
  const dying = await write(await Client.log(url, cut), BLOCKS.slice(0, 2))
  equal((await dying.append(APPEND | FLAGS.continues, blockOf(2))).type, 'stored')
  return (await Client.log(url, whole)).kept
}
