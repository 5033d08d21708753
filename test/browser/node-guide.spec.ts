import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { WebSocketProxy } from '../../src/node/proxy/proxy.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, test } from './fixtures.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const [example = ''] = blocksOf('test/browser/node-guide.spec.ts', 'docs/reference/gateways.md', 1)

test('the page of docs/reference/gateways.md is a client of the servers behind the proxy', async ({ tabs }) => {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-guide-'))
  const gateway = await Gateway.start({ listen: HERE, data })
  const proxy = await WebSocketProxy.start({ listen: HERE, zookeeper: [gateway.address], token: 'a-token' })
  const server = `ws://127.0.0.1:${proxy.address.port}/?token=a-token`
  const program = `${example.replace('wss://app.example.org/zookeeper?token=…', server)}
    await keeper.create('/greeting', 'hello')
    console.log((await keeper.getChildren('/')).children.sort().join())
    await keeper.close()`
  const [page] = await tabs(1)
  if (page === undefined) throw new Error('no page')
  expect(await run(page, program)).toEqual(['greeting,tk,zookeeper'])
  await page.close()
  await proxy.close()
  await gateway.close()
  rmSync(data, { recursive: true, force: true })
})
