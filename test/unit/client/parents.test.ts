import { afterEach, describe, expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import type { ClientOptions } from '../../../src/client/options.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

const open: Client[] = []
const client = (server: Standalone, more: Partial<ClientOptions> = {}): Client => {
  const made = Client.connect(server.connect, { clock: new ManualClock(), random: () => 0.5, ...more })
  open.push(made)
  return made
}
afterEach(() => Promise.all(open.splice(0).map((each) => each.close())))

test('NoNode names the parent that is missing, and the remedy', async () => {
  const one = client(new Standalone())
  await expect(one.create('/a/b/c')).rejects.toMatchObject({
    code: 'NoNode',
    path: '/a/b/c',
    message: expect.stringMatching(/its parent \/a\/b does not exist.*parents: true/),
  })
})

describe('with parents', () => {
  test('ancestors are created first: persistent, empty and with an open ACL, whatever the node is', async () => {
    const one = client(new Standalone())
    const acl = [{ scheme: 'world', id: 'anyone', permissions: ['read'] }] as const
    const { path } = await one.create('/a/b/c-', 'x', { parents: true, mode: 'ephemeralSequential', acl })
    expect(path).toBe('/a/b/c-0000000000')
    for (const parent of ['/a', '/a/b']) {
      const { data, stat } = await one.getData(parent)
      expect([data?.length ?? 0, stat.ephemeralOwner]).toEqual([0, 0n])
      expect((await one.getAcl(parent)).acl[0]?.permissions).toContain('create')
    }
    expect((await one.getAcl(path)).acl).toEqual(acl)
  })

  test('clients may create the same parents at the same moment', async () => {
    const server = new Standalone()
    const many = Array.from({ length: 8 }, () => client(server))
    const made = await Promise.all(many.map((one, i) => one.create(`/x/y/z/${i}`, null, { parents: true })))
    expect(made.map(({ path }) => path)).toEqual(many.map((_, i) => `/x/y/z/${i}`))
    const same = await Promise.allSettled(many.map((one) => one.create('/p/q', null, { parents: true })))
    expect(same.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  })

  test('a parent that is deleted meanwhile is created again', async () => {
    const server = new Standalone()
    const [one, other] = [client(server), client(server)]
    await one.create('/r')
    const [{ path }] = await Promise.all([one.create('/r/s/t', null, { parents: true }), other.delete('/r')])
    expect(path).toBe('/r/s/t')
  })

  test('an ephemeral node still cannot have children, and the node itself must be new', async () => {
    const one = client(new Standalone())
    await one.create('/e', null, { mode: 'ephemeral' })
    await expect(one.create('/e/f/g', null, { parents: true })).rejects.toMatchObject({
      code: 'NoChildrenForEphemerals',
    })
    await expect(one.create('/e', null, { parents: true })).rejects.toMatchObject({ code: 'NodeExists' })
  })

  test('the root that a client was given is not created', async () => {
    const one = client(new Standalone(), { chroot: '/nowhere' })
    await expect(one.create('/a/b', null, { parents: true })).rejects.toMatchObject({
      code: 'NoNode',
      message: expect.stringContaining('/nowhere'),
    })
  })
})

describe('with ifMissing', () => {
  test('the first of many clients creates the node, and all get its stat', async () => {
    const server = new Standalone()
    const many = Array.from({ length: 8 }, () => client(server))
    const made = await Promise.all(many.map((one, i) => one.create('/a/b', `${i}`, { ifMissing: true, parents: true })))
    expect(new Set(made.map(({ path, stat }) => `${path} ${stat.czxid}`)).size).toBe(1)
    const { data, stat } = await (many[0] as Client).getData('/a/b')
    expect([new TextDecoder().decode(data ?? undefined), stat.version]).toEqual(['0', 0])
  })

  test('one that another client deletes just then is created after all', async () => {
    const server = new Standalone()
    const [one, other] = [client(server), client(server)]
    await one.create('/a', 'old')
    const creating = one.create('/a', 'new', { ifMissing: true })
    await other.delete('/a')
    await creating
    expect(await one.exists('/a')).not.toBeNull()
  })

  test('a sequential mode is refused, and so is anything but true or false', async () => {
    const one = client(new Standalone())
    const options = { ifMissing: true, mode: 'ephemeralSequential' } as const
    await expect(one.create('/a-', null, options)).rejects.toMatchObject({ code: 'BadArguments', path: 'ifMissing' })
    await expect(one.create('/a', null, { ifMissing: 'yes' as never })).rejects.toMatchObject({ path: 'ifMissing' })
  })
})
