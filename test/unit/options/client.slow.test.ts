import type { CallOptions, CreateOptions, Op, ReadOptions, VersionOptions } from '../../../src/client/api.ts'
import { EVERYONE } from '../../../src/client/arguments.ts'
import type { Client } from '../../../src/client/client.ts'
import { Tabs } from '../recipes/tabs.ts'
import { about, testOptions } from './table.ts'

type OpOf<K extends Op['op']> = Extract<Op, { readonly op: K }>

testOptions<Client>(
  {
    CreateOptions: about<CreateOptions, Client>(
      { mode: 'choice', acl: 'list', ttl: 'number', parents: 'flag', ifMissing: 'flag', signal: 'signal' },
      { create: (options, client) => client.create('/a', null, options) },
    ),
    ReadOptions: about<ReadOptions, Client>(
      { watch: 'function', signal: 'signal' },
      {
        exists: (options, client) => client.exists('/', options),
        getData: (options, client) => client.getData('/', options),
        getChildren: (options, client) => client.getChildren('/', options),
      },
    ),
    VersionOptions: about<VersionOptions, Client>(
      { version: 'number', ifVersion: 'number', signal: 'signal' },
      {
        delete: (options, client) => client.delete('/a', options),
        setData: (options, client) => client.setData('/', null, options),
        setAcl: (options, client) => client.setAcl('/', EVERYONE, options),
      },
    ),
    CallOptions: about<CallOptions, Client>(
      { signal: 'signal' },
      {
        onState: (options, client) => client.onState(() => undefined, options),
        getAcl: (options, client) => client.getAcl('/', options),
        multi: (options, client) => client.multi([], options),
        multiRead: (options, client) => client.multiRead([], options),
        sync: (options, client) => client.sync('/', options),
        whoAmI: (options, client) => client.whoAmI(options),
        getEphemerals: (options, client) => client.getEphemerals('/', options),
        getAllChildrenNumber: (options, client) => client.getAllChildrenNumber('/', options),
      },
    ),
    'the options of a watch': about<{ recursive?: boolean; signal?: AbortSignal }, Client>(
      // Any value counts as true or false.
      { recursive: 'any', signal: 'signal' },
      { watch: (options, client) => client.watch('/', options) },
    ),
    'a create': about<OpOf<'create'>, Client>(
      { mode: 'choice', op: 'any', path: 'text', data: 'data', acl: 'list', ttl: 'number' },
      { multi: (op, client) => client.multi([op]) },
      { at: 'ops[0].', needed: { op: 'create', path: '/a' } },
    ),
    'a delete': about<OpOf<'delete'>, Client>(
      { version: 'number', ifVersion: 'number', op: 'any', path: 'text' },
      { multi: (op, client) => client.multi([op]) },
      { at: 'ops[0].', needed: { op: 'delete', path: '/a' } },
    ),
  },
  async (call) => {
    const tabs = new Tabs(5)
    const { client } = await tabs.open()
    try {
      return await tabs.until((async () => call(client))(), 1000)
    } finally {
      await tabs.close()
    }
  },
)
