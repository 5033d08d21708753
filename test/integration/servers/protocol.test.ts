// What pages may expect of a server, whatever its store. Clients reach all of its processes in turn.
import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { APPEND, FLAGS } from '../../../src/base/server-log-protocol.ts'
import { Client, hex, SNAPSHOT } from './client.ts'
import { HOSTS, healthAt } from './hosts.ts'

// The pooler is covered by the store's contract and by the black-box test.
const { pgbouncer: _pooled, ...DIRECT_HOSTS } = HOSTS

describe.each(Object.entries(DIRECT_HOSTS))('a server on %s', (_, make) => {
  const host = make()
  const FLAGS_OF_HOST = ['--keep-bytes-per-ensemble', '5000000']
  beforeAll(() => host.start('--first-start', ...FLAGS_OF_HOST))
  afterAll(() => host.end())
  let turn = 0
  const url = (): string => host.urls[turn++ % host.urls.length] as string
  const six = <T>(open: () => Promise<T>): Promise<T[]> => Promise.all(Array.from({ length: 6 }, open))
  const typesOf = (answers: readonly { readonly type: string }[]): string[] => answers.map(({ type }) => type).sort()

  test('is healthy, and names one store', async () => {
    const route = hex()
    const pongs = await six(async () => (await Client.to(url(), route)).ask({ type: 'ping', links: true }))
    const { store } = (await Client.log(url(), route)).kept
    expect(store).toMatch(/^[0-9a-f]{16}$/)
    expect(pongs).toEqual(Array(6).fill({ type: 'pong', links: true, ice: true, keeps: true, store, retires: true }))
    expect(await healthAt(url())).toMatchObject({ status: 'ok' })
  })

  test('passes signals of any size and topic to all other subscribers, once', async () => {
    const [route, topic] = [hex(), `ü\0\ud800'${hex()}`]
    const [sender, ...others] = (await six(() => Client.to(url(), route))) as [Client, ...Client[]]
    for (const client of [sender, ...others]) {
      client.say({ type: 'subscribe', topics: [topic] })
      await client.ask({ type: 'ping' })
    }
    const messages = ['a', 'a', '😀'.repeat(15_000)].map((signal) => ({ type: 'publish', topic, signal }))
    for (const message of messages) sender.say(message)
    for (const client of others) for (const message of messages) expect(await client.next()).toEqual(message)
    expect(await sender.ask({ type: 'found', topic, claim: hex() })).toMatchObject({ type: 'grant' })
  })

  test('lets one of six racing pages create an ensemble, and one write each block', async () => {
    for (let round = 0; round < 20; round++) {
      const topic = hex()
      const pages = await six(() => Client.to(url(), topic))
      const grants = await Promise.all(pages.map((page) => page.ask({ type: 'found', topic, claim: hex() })))
      expect(typesOf(grants)).toEqual([...Array(5).fill('deny'), 'grant'])
      const reports = await Promise.all(pages.map((page) => page.ask({ type: 'founded', topic, ensemble: hex() })))
      expect(typesOf(reports)).toEqual(['confirmed', ...Array(5).fill('refused')])
      await Promise.all(pages.map((page) => page.ask({ type: 'keep', topic, ensemble: topic })))
      const contents = pages.map(() => randomBytes(100))
      const writes = await Promise.all(pages.map((page, i) => page.append(SNAPSHOT, contents[i])))
      expect(typesOf(writes)).toEqual([...Array(5).fill('refused'), 'stored'])
      const reader = await Client.log(url(), topic)
      expect(await reader.read()).toEqual([contents[writes.findIndex(({ type }) => type === 'stored')]])
      await Promise.all([reader, ...pages].map((page) => page.close()))
    }
  })

  test('retires a topic once, fences its log at all processes, and deletes it when the next one has begun', async () => {
    const [topic, successor] = [hex(), hex()]
    const next = `${successor}/${successor}`
    const [leader, listener, changer] = [
      await Client.log(url(), topic),
      await Client.to(url(), topic),
      await Client.to(url(), topic),
    ]
    const retire = async (to: string) => (await changer.ask({ type: 'retire', topic, next: to }))['outcome']
    const reader = async (proof?: string) => {
      const client = await Client.to(url(), topic)
      return Object.assign(client, { kept: await client.ask({ type: 'keep', topic, ensemble: topic, next: proof }) })
    }
    await leader.append(SNAPSHOT)
    listener.say({ type: 'subscribe', topics: [topic] })
    await listener.ask({ type: 'ping' })
    const writing = (async () => {
      let stored = 1
      while ((await leader.append()).type === 'stored') stored++
      return stored
    })()
    expect(await retire(next)).toBe('retired')
    expect((await (await reader(next)).read()).length).toBe(await writing)
    expect(await (await reader(next)).hold()).toMatchObject({ reason: 'retired' })
    expect(await listener.next()).toEqual({ type: 'retired', topic })
    expect(await listener.ask({ type: 'subscribe', topics: [topic] })).toEqual({ type: 'retired', topic })
    expect(await changer.ask({ type: 'found', topic, claim: hex() })).toMatchObject({ type: 'deny' })
    const other = `${hex()}/${hex()}`
    expect([await retire(other), await retire(next)]).toEqual(['taken', 'retired'])
    for (const proof of [undefined, other]) expect((await reader(proof)).kept).toMatchObject({ reason: 'retired' })
    await (await Client.log(url(), topic, successor)).append(SNAPSHOT)
    expect(await retire(next)).toBe('replaced')
    expect((await reader(next)).kept).toMatchObject({ bytes: 0 })
  })

  test.each(['absent', 'half written', 'replaced'])(
    'refuses a new log under a retired topic on an open connection, if the old log is %s',
    async (state) => {
      const [topic, successor] = [hex(), hex()]
      const next = `${successor}/${successor}`
      const writer = await Client.log(url(), topic)
      const early = await six(() => Client.log(url(), topic))
      if (state !== 'absent') await writer.append(state === 'replaced' ? SNAPSHOT : SNAPSHOT & ~FLAGS.ends)
      if (state === 'replaced') await (await Client.log(url(), topic, successor)).append(SNAPSHOT)
      const changer = await Client.to(url(), topic)
      const outcome = state === 'replaced' ? state : 'retired'
      expect(await changer.ask({ type: 'retire', topic, next })).toMatchObject({ outcome })
      for (const client of early) expect(await client.append(SNAPSHOT)).toMatchObject({ type: 'refused' })
    },
  )

  test('keeps others from a log while a page votes with it, and deposes that page when it is silent', async () => {
    const topic = hex()
    const leader = await Client.log(url(), topic)
    await leader.append(SNAPSHOT)
    expect(await leader.hold()).toMatchObject({ type: 'holds' })
    const rival = async (): Promise<Client> => Object.assign(await Client.log(url(), topic), { end: leader.end })
    const early = await rival()
    await expect.poll(async () => (await leader.hold()) && (await rival()).hold()).toMatchObject({ reason: 'held' })
    await new Promise((resolve) => setTimeout(resolve, 2200))
    expect(await early.append()).toMatchObject({ type: 'stored' })
    expect(await leader.hold()).toMatchObject({ type: 'refused', reason: 'moved' })
  })

  test('reports for how long a lease was unused, unless it has restarted or shares its store', async () => {
    const topic = hex()
    const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 2200))
    let last: Client = await Client.log(url(), topic)
    expect(await last.append(SNAPSHOT)).not.toHaveProperty('idle')
    const successor = async (): Promise<Client> => Object.assign(await Client.log(url(), topic), { end: last.end })
    // The pause counts from the last renewal, which is later than the last write.
    await pause()
    const renewedAt = performance.now()
    expect(await last.hold()).toMatchObject({ type: 'holds' })
    await last.close()
    await pause()
    last = await successor()
    const stored = await last.append()
    expect(stored).toMatchObject({ type: 'stored' })
    if (host.urls.length > 1) expect(stored).not.toHaveProperty('idle')
    else {
      expect(stored['idle']).toBeGreaterThan(2000)
      expect(stored['idle']).toBeLessThan(performance.now() - renewedAt + 50)
    }
    await host.kill()
    await host.start(...FLAGS_OF_HOST)
    const restarted = await (await successor()).append()
    expect(restarted).toMatchObject({ type: 'stored' })
    expect(restarted).not.toHaveProperty('idle')
  })

  test('discards half a record for another page, and keeps to the quota', async () => {
    const topic = hex()
    const first = await Client.log(url(), topic)
    await first.append(SNAPSHOT)
    const whole = first.end
    await first.append(APPEND | FLAGS.continues)
    const second = Object.assign(await Client.log(url(), topic), { end: first.end })
    expect(await second.append()).toMatchObject({ reason: 'moved' })
    await expect.poll(async () => (await Client.log(url(), topic)).kept['next']).toBe(1)
    expect(await first.append()).toMatchObject({ reason: 'moved' })
    const third = Object.assign(await Client.log(url(), topic), { end: whole })
    let answer = await third.append()
    while (answer.type === 'stored') answer = await third.append(APPEND, randomBytes(60_000))
    expect([answer['reason'], third.end.next]).toEqual(['full', 86])
  })

  test('carries a link', async () => {
    const [at, id] = [url(), hex()]
    const [a, b] = await Promise.all([Client.to(at, id), Client.to(at, id)])
    expect(typesOf(await Promise.all([a, b].map((end) => end.ask({ type: 'link', id }))))).toEqual(['linked', 'linked'])
    const sent = Array.from({ length: 100 }, () => randomBytes(60_000))
    for (const bytes of sent) a.socket.send(bytes)
    for (const bytes of sent) expect(bytes.equals((await b.next()).bytes as Buffer)).toBe(true)
    await a.close()
    expect(await b.next()).toMatchObject({ type: 'closed', code: 1000 })
  })

  test('has every block that it has confirmed after it is killed amid pipelined writes', async () => {
    const topic = hex()
    const writer = await Client.log(url(), topic)
    const contents = Array.from({ length: 2000 }, () => randomBytes(1000))
    let [sent, confirmed] = [0, 0]
    for (; confirmed < 500; confirmed++) {
      for (; sent < confirmed + 50; sent++) writer.push(sent === 0 ? SNAPSHOT : APPEND, contents[sent])
      expect(await writer.next()).toMatchObject({ type: 'stored', next: confirmed + 1 })
    }
    await host.kill()
    while ((await writer.next()).type === 'stored') confirmed += 1
    await host.start(...FLAGS_OF_HOST)
    const blocks = await (await Client.log(url(), topic)).read()
    expect(blocks.length).toBeGreaterThanOrEqual(confirmed)
    expect(Buffer.concat(blocks).equals(Buffer.concat(contents.slice(0, blocks.length)))).toBe(true)
  })
})
