import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TaskType } from '../../src/index.ts'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { WebSocketProxy } from '../../src/node/proxy/proxy.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, test } from './fixtures.ts'
import { open } from './in-page.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const [example = ''] = blocksOf('test/browser/gateway-clients.spec.ts', 'docs/reference/gateways.md', 1)

test('the link for a client leads to a gateway, which serves it when no member is open', async ({ tabs }) => {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-clients-'))
  const signal = await SignalServer.start({ listen: HERE, founding: { youth: 0 } })
  const url = `ws://127.0.0.1:${signal.address.port}`
  const secret = 'open sesame'
  const gateway = await Gateway.start({
    listen: HERE,
    data,
    ensemble: { name: 'class', secret, signal: [url], create: 'always' },
  })
  const proxy = await WebSocketProxy.start({ listen: HERE, zookeeper: [gateway.address], token: 'a-token' })
  try {
    const [member, guest] = await tabs(2)
    if (member === undefined || guest === undefined) throw new Error('no tabs')
    await open(member, 'class', { signaling: [url], secret })
    const server = `ws://127.0.0.1:${proxy.address.port}/?token=a-token`
    const program = `const { keeper } = window
      ${example.replace('wss://app.example.org/gateway?token=…', server)}
      await keeper.create('/of-a-member', 'hello')
      console.log(link)`
    const [link = ''] = await run(member, program)
    await member.close()
    const got = await guest.evaluate(async (text) => {
      const keeper = await window.tabkeeper.Keeper.join(text)
      const { children } = await keeper.getChildren('/')
      const queue = keeper.queue<{ twice: TaskType<number, number> }>('sums')
      await queue.worker({ twice: (n) => 2 * n })
      const result = await (await queue.add('twice', 21)).result({ timeout: 60_000 })
      const { server, role } = await keeper.inspect()
      await keeper.close()
      return { children, result, server, role }
    }, link)
    expect(got).toMatchObject({ result: 42, server: `ws://127.0.0.1:${proxy.address.port}/` })
    expect(got.children).toContain('of-a-member')
  } finally {
    await proxy.close()
    await gateway.close()
    await signal.close()
    rmSync(data, { recursive: true, force: true })
  }
})
