import { readFileSync } from 'node:fs'

/** Returns the methods of all public classes and interfaces, such as `Cell.set`. */
export function apiMethods(): string[] {
  const methods = new Set<string>()
  for (const entry of ['index', 'stores']) {
    const report = readFileSync(new URL(`../../../docs/api-report/${entry}.txt`, import.meta.url), 'utf8')
    let type = ''
    for (const line of report.split('\n')) {
      type = /^(?:export )?declare (?:abstract )?(?:class|interface|type) ([A-Za-z]+)/.exec(line)?.[1] ?? type
      const name = /^ {4}(\w+)[<(]/.exec(line)?.[1]
      if (name !== undefined && name !== 'constructor') methods.add(`${type}.${name}`)
    }
  }
  return [...methods]
}

const methodsOf = (types: Readonly<Record<string, string>>): string[] =>
  Object.entries(types).flatMap(([type, names]) => names.split(' ').map((name) => `${type}.${name}`))

/** These read, wait, create a local object or end one. They store no argument. */
const READS = {
  Barrier: 'wait',
  Batch: 'result results progress events',
  Cache: 'ready events until close',
  Cell: 'get watch',
  CountdownLatch: 'remaining wait',
  Counter: 'get watch',
  Election: 'leader observe',
  Group: 'members watch',
  Guest: 'close',
  GuestService: 'close',
  Hold: 'guard',
  HoldSet: 'guards',
  Job: 'shared results result progress report events failures',
  Keeper: [
    'onState connected exists getData getChildren getAcl multiRead sync whoAmI getEphemerals getAllChildrenNumber watch',
    'semaphore membership barrier doubleBarrier latch counter ids cell cache partition plainQueue channel election',
    'queue inspect guestLinks close',
  ].join(' '),
  Leadership: 'guard',
  Lease: 'guard',
  Locks: 'query',
  OwnCopy: 'exists getData getChildren',
  PlainQueue: 'size',
  QueueAdmin: 'config stats drained tasks watchTasks events listen deadLetters schedules',
  Semaphore: 'used',
  ServiceProvider: 'follow pick failed close',
  Services: 'get instances watch provider',
  Store: 'subscribe',
  TaskContext: 'guard setup after',
  TaskHandle: 'result input state report events preview',
  TaskQueue: 'job jobs watchJobs guests handle close',
  TypedEventTarget: 'addEventListener removeEventListener',
}

/** These take or give up a place among pages. recipes/call-order.test.ts tests the order of grants. */
const PLACES = {
  Attendance: 'leave',
  DoubleBarrier: 'enter',
  Election: 'lead',
  Hold: 'release',
  HoldSet: 'release',
  Leadership: 'resign',
  Lease: 'renew release',
  Leases: 'obtain',
  Locks: 'request acquireAll revoke acquire',
  Partition: 'run',
  Semaphore: 'request acquire',
  TaskQueue: 'worker serveGuests',
  TaskWorker: 'pause resume close',
}

/** These send messages, or change the ensemble or the session, and not the application's data. */
const OUTSIDE_THE_TREE = {
  BroadcastChannelSignaling: 'join send leave',
  Channel: 'postMessage share close',
  HandlerWorker: 'postMessage terminate',
  Keeper: 'addAuth addKey stepDown reconfig recover invitation revoke changeSecret',
  KeeperBase: 'recover',
  Listener: 'handleEvent',
  Signaling: 'join send leave',
}

/** A handler's writes belong to one run, which ends with its session. */
const IN_A_RUN = { TaskContext: 'saveCheckpoint progress log alsoCommit' }

/** `Keeper` implements these, and is listed by itself. */
const OF_KEEPER = {
  ZnodeClient: [
    'onState create delete exists getData setData getChildren getAcl setAcl multi multiRead sync addAuth addKey whoAmI',
    'getEphemerals getAllChildrenNumber watch close',
  ].join(' '),
}

/** The methods that things.ts does not call. A new write belongs there, and not here. */
export const OTHER_METHODS: readonly string[] = [READS, PLACES, OUTSIDE_THE_TREE, IN_A_RUN, OF_KEEPER].flatMap(
  methodsOf,
)
