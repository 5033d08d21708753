import type { CallOptions } from '../../../src/client/api.ts'
import { Barrier, DoubleBarrier } from '../../../src/recipes/barrier.ts'
import { Cache } from '../../../src/recipes/cache.ts'
import { Cell, type SetOptions } from '../../../src/recipes/cell.ts'
import { Counter, IdGenerator } from '../../../src/recipes/counter.ts'
import type { WaitOptions } from '../../../src/recipes/deadline.ts'
import { Election, type LeadOptions } from '../../../src/recipes/election.ts'
import { CountdownLatch } from '../../../src/recipes/latch.ts'
import { type LeaseOptions, LeaseRecipe } from '../../../src/recipes/lease.ts'
import { type AcquireOptions, type LockOptions, Locks, type RevokeOptions } from '../../../src/recipes/locks.ts'
import { Group } from '../../../src/recipes/membership.ts'
import { Partition, type PartitionOptions } from '../../../src/recipes/partition.ts'
import { PlainQueue } from '../../../src/recipes/plain-queue.ts'
import { keepPresent } from '../../../src/recipes/presence.ts'
import { type PermitOptions, Semaphore } from '../../../src/recipes/semaphore.ts'
import { type ProviderOptions, Services } from '../../../src/recipes/services.ts'
import { type Tab, Tabs } from '../recipes/tabs.ts'
import { about, testOptions } from './table.ts'

const first = <T>(stream: AsyncIterable<T>): Promise<unknown> => stream[Symbol.asyncIterator]().next()

testOptions<Tab>(
  {
    CallOptions: about<CallOptions, Tab>(
      { signal: 'signal' },
      {
        'election.observe': (options, tab) => first(new Election(tab, 'a', 'me').observe(options)),
        'membership.members': (options, tab) => new Group(tab, 'a').members(options),
        'membership.watch': (options, tab) => first(new Group(tab, 'a').watch(options)),
        'services.watch': (options, tab) => first(new Services(tab).watch('a', options)),
        'cell.watch': (options, tab) => first(new Cell(tab, 'a').watch(options)),
        'counter.watch': (options, tab) => first(new Counter(tab, 'a').watch(options)),
        presence: (options, tab) => keepPresent(tab, '/a', null, options),
      },
    ),
    WaitOptions: about<WaitOptions, Tab>(
      { timeout: 'number', signal: 'signal' },
      {
        'barrier.wait': (options, tab) => new Barrier(tab, 'a').wait(options),
        'doubleBarrier.enter': (options, tab) => new DoubleBarrier(tab, 'a', 1).enter(options),
        'latch.countDown': (options, tab) => new CountdownLatch(tab, 'a', 1).countDown(options),
        'latch.wait': (options, tab) => new CountdownLatch(tab, 'a', 1).wait(options),
        'counter.add': (options, tab) => new Counter(tab, 'a').add(1, options),
        'ids.next': (options, tab) => new IdGenerator(tab, 'a', 10).next(options),
        'cell.get': (options, tab) => new Cell(tab, 'a').get(options),
        'cell.update': (options, tab) => new Cell(tab, 'a').update(() => 1, options),
        'cache.ready': (options, tab) => new Cache(tab, '/').ready(options),
        'cache.until': (options, tab) => new Cache(tab, '/').until(() => true, options),
        'services.get': (options, tab) => new Services(tab).get('a', options),
        'plainQueue.take': (options, tab) => new PlainQueue(tab, 'a').take(options),
        'plainQueue.process': (options, tab) => new PlainQueue(tab, 'a').process(() => 1, options),
      },
    ),
    LockOptions: about<LockOptions, Tab>(
      {
        mode: 'choice',
        timeout: 'number',
        signal: 'signal',
        lossPolicy: 'choice',
        ifAvailable: 'flag',
        steal: 'flag',
      },
      { 'locks.request': (options, tab) => new Locks(tab).request('a', options, () => 1) },
    ),
    AcquireOptions: about<AcquireOptions, Tab>(
      { mode: 'choice', timeout: 'number', signal: 'signal', lossPolicy: 'choice', steal: 'flag' },
      {
        'locks.acquire': (options, tab) => new Locks(tab).acquire('a', options),
        'locks.acquireAll': (options, tab) => new Locks(tab).acquireAll(['a', 'b'], options),
      },
    ),
    RevokeOptions: about<RevokeOptions, Tab>(
      { reason: 'text', grace: 'number', signal: 'signal' },
      { 'locks.revoke': (options, tab) => new Locks(tab).revoke('a', options) },
    ),
    PermitOptions: about<PermitOptions, Tab>(
      { permits: 'number', timeout: 'number', signal: 'signal', lossPolicy: 'choice', ifAvailable: 'flag' },
      { 'semaphore.request': (options, tab) => new Semaphore(tab, 'a', 3).request(options, () => 1) },
    ),
    'PermitOptions without ifAvailable': about<Omit<PermitOptions, 'ifAvailable'>, Tab>(
      { permits: 'number', timeout: 'number', signal: 'signal', lossPolicy: 'choice' },
      { 'semaphore.acquire': (options, tab) => new Semaphore(tab, 'a', 3).acquire(options) },
    ),
    LeadOptions: about<LeadOptions, Tab>(
      { rejoin: 'flag', signal: 'signal', lossPolicy: 'choice' },
      { 'election.lead': (options, tab) => new Election(tab, 'a', 'me').lead(() => 1, options) },
    ),
    SetOptions: about<SetOptions, Tab>(
      { ifVersion: 'number', version: 'number', signal: 'signal' },
      { 'cell.set': (options, tab) => new Cell(tab, 'a').set(1, options) },
    ),
    PartitionOptions: about<PartitionOptions, Tab>(
      { id: 'text', signal: 'signal' },
      { 'partition.run': (options, tab) => new Partition(tab, 'a', ['x']).run(() => undefined, options) },
    ),
    ProviderOptions: about<ProviderOptions, Tab>(
      { strategy: 'choice', failures: 'number', downFor: 'number', signal: 'signal' },
      { 'services.provider': (options, tab) => new Services(tab).provider('a', options) },
    ),
    LeaseOptions: about<LeaseOptions, Tab>(
      { holder: 'text', timeout: 'number', signal: 'signal' },
      { 'leases.obtain': (options, tab) => new LeaseRecipe(tab).obtain('a', 1000, options) },
    ),
    'the options of an offer': about<{ id?: string; signal?: AbortSignal }, Tab>(
      { id: 'text', signal: 'signal' },
      { 'services.offer': (options, tab) => new Services(tab).offer('a', 1, options) },
    ),
    'the options of a member': about<{ id?: string }, Tab>(
      { id: 'text' },
      { 'membership.join': (options, tab) => new Group(tab, 'a').join(null, options) },
    ),
    'the options of a reader': about<{ buffer?: number; signal?: AbortSignal }, Tab>(
      { buffer: 'number', signal: 'signal' },
      { 'cache.events': (options, tab) => first(new Cache(tab, '/').events(options)) },
    ),
    'the options of an item': about<{ priority?: number }, Tab>(
      { priority: 'number' },
      { 'plainQueue.put': (options, tab) => new PlainQueue(tab, 'a').put('x', options) },
    ),
  },
  async (call) => {
    const tabs = new Tabs(5)
    const tab = await tabs.open()
    try {
      return await tabs.until((async () => call(tab))(), 1000)
    } finally {
      await tabs.close()
    }
  },
)
