// @module-tag full
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import WebSocket from 'ws'
import { KeeperError } from '../../../src/base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import type { KeeperEvents } from '../../../src/keeper/api.ts'
import type { Start } from '../../../src/keeper/joining/ensemble-finder.ts'
import { joinEnsemble } from '../../../src/keeper/joining/join-ensemble.ts'
import { checkOpenOptions } from '../../../src/keeper/options.ts'
import type { SignalingSetup } from '../../../src/member/signaling-setup.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { PlainSignaling } from '../../../src/signaling/plain-signaling.ts'
import type { SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { SecretMismatchDetector } from '../../../src/signaling/secret-mismatch.ts'
import type { ServerSocket } from '../../../src/signaling/server-connection.ts'
import { SignalServers } from '../../../src/signaling/signal-servers.ts'
import type { WorkerHost } from '../../../src/tab/worker-host.ts'
import { steadyTime } from '../../fixtures/steady-time.ts'

const ends: (() => unknown)[] = []
// Pages wait for answers for so long only.
beforeEach(steadyTime)
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})

async function server(youth = 0, topicsMax = 100): Promise<SignalServer> {
  const started = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth, topicsMax } })
  ends.push(() => started.close())
  return started
}

function servers({ address }: SignalServer): SignalServers {
  const made = new SignalServers([`ws://127.0.0.1:${address.port}`], {
    connect: (url) => {
      const socket = new WebSocket(url)
      socket.on('error', () => undefined)
      return socket as unknown as ServerSocket
    },
    after: (ms, then) => {
      const timer = setTimeout(then, ms)
      return () => clearTimeout(timer)
    },
    random: () => 0.1,
  })
  ends.push(() => made.end())
  return made
}

/** A page. `disk`: what its browser holds, which the test sets. */
function page(
  by: SignalServer,
  more: {
    create?: 'never' | 'always'
    signal?: AbortSignal
    tag?: string
    whileFounding?: () => Promise<void>
    fork?: EnsembleId
  } = {},
) {
  const line = servers(by)
  const calls: string[] = []
  const notices: KeeperEvents['notice'][] = []
  const disk = { ensemble: null as EnsembleId | null, wasNeverWritten: false, empty: false, barred: false, held: 0 }
  const own = Array.from({ length: 32 }, () => Math.floor(Math.random() * 16).toString(16)).join('') as EnsembleId
  const setup: SignalingSetup = {
    name: 'e',
    topic: 't',
    servers: line,
    urls: [],
    acrossBrowsers: true,
    introductions: null,
    key: more.tag === undefined ? null : ({ tag: more.tag } as SecretKeys),
    signaling: new PlainSignaling(line.signaling()),
    mismatchTopic: 'mismatches',
    openMedium: () => line.signaling(),
    end: () => line.end(),
  }
  const host = {
    replica: {
      discard: async () => {
        calls.push('discard')
        disk.ensemble = null
      },
    },
    terminate: () => void calls.push('terminate'),
  } as unknown as WorkerHost
  const start: Start = async ({ create, join, fork = false }) => {
    calls.push(fork ? 'fork' : join === undefined ? create : 'join')
    if (fork && disk.held-- > 0) throw new KeeperError('StillRunning', 'its lock is held')
    if (join === undefined && disk.barred) throw new KeeperError('WrongSecret', 'held under another one')
    if (join === undefined && create === 'never' && disk.ensemble === null)
      throw new KeeperError('NoNode', 'nothing here')
    if (create === 'auto') await more.whileFounding?.()
    const founded = join === undefined && disk.ensemble === null
    disk.ensemble = join ?? disk.ensemble ?? own
    const replica = 5 as ReplicaId
    const { ensemble, wasNeverWritten } = disk
    return [
      host,
      {
        ensemble,
        replica,
        incarnation: 1,
        browser: 'b',
        lock: 'l',
        founded,
        empty: join !== undefined || disk.empty,
        wasNeverWritten,
        forkedFrom: null,
        endedSessions: [],
      },
    ]
  }
  const { create = 'auto', signal } = more
  const options = checkOpenOptions({
    ensemble: 'e',
    create,
    signaling: ['ws://x'],
    secret: null,
    ...(signal === undefined ? {} : { signal }),
  })
  const { fork } = more
  const given = fork === undefined ? options : { ...options, fork }
  return {
    calls,
    notices,
    disk,
    own,
    line,
    joinEnsemble: () => joinEnsemble(setup, given, start, (notice) => notices.push(notice)),
  }
}

/** A member that answers after `ms` milliseconds. */
async function member(by: SignalServer, ensemble: EnsembleId, ms = 0): Promise<void> {
  const signaling = new PlainSignaling(servers(by).signaling())
  await signaling.join(
    't',
    ({ kind, from }) => {
      const head = { ensemble, from: 1 as ReplicaId, incarnation: 1 }
      if (kind === 'seek') setTimeout(() => signaling.send({ ...head, kind: 'here', to: from }, from), ms)
    },
    1 as ReplicaId,
  )
}
const theirs = 'f'.repeat(32) as EnsembleId

/** Expects one notice that the page waits, and why. It waits until its signal aborts. */
async function expectWaiting(by: SignalServer, more: { create?: 'never' }, why: string): Promise<void> {
  const giveUp = new AbortController()
  const one = page(by, { ...more, signal: giveUp.signal })
  const entering = one.joinEnsemble()
  entering.catch(() => undefined)
  const told = { code: 'FounderNeeded', message: expect.stringContaining(why) }
  await expect.poll(() => one.notices).toEqual([told])
  giveUp.abort()
  await expect(entering).rejects.toMatchObject({ code: 'Aborted' })
}

describe('a page without stored data', () => {
  it('joins the ensemble whose member answers, and asks for no grant', async () => {
    const by = await server()
    await member(by, theirs)
    const one = page(by)
    expect((await one.joinEnsemble())[1].ensemble).toBe(theirs)
    expect([one.calls, by.health.granted]).toEqual([['never', 'join'], 0])
  })

  it('creates the ensemble with a grant and confirms it, if no member answers', async () => {
    const by = await server()
    const one = page(by)
    expect((await one.joinEnsemble())[1].ensemble).toBe(one.own)
    expect(one.calls).toEqual(['never', 'auto'])
    expect(await one.line.mayFound('t', '1'.repeat(32))).toMatchObject({ kind: 'denied', reason: 'founded' })
  })

  it("creates the ensemble immediately with 'always', even if members exist", async () => {
    const by = await server()
    await member(by, theirs)
    const one = page(by, { create: 'always' })
    expect((await one.joinEnsemble())[1].ensemble).toBe(one.own)
    expect([one.calls, by.health.granted]).toEqual([['always'], 0])
  })

  it('discards its new ensemble and joins the other one if the server refuses to confirm it', async () => {
    const by = await server()
    const back = servers(by)
    const one = page(by, {
      // A member of an older ensemble comes back, before the page can confirm.
      whileFounding: async () => {
        back.report('t', theirs)
        await member(by, theirs)
        await expect.poll(() => back.mayFound('t', '1'.repeat(32))).toMatchObject({ reason: 'founded' })
      },
    })
    expect((await one.joinEnsemble())[1].ensemble).toBe(theirs)
    expect([one.calls, by.health.granted]).toEqual([['never', 'auto', 'discard', 'terminate', 'join'], 1])
  })

  it('waits with a notice if it may not create the ensemble, until its signal aborts', async () => {
    await expectWaiting(await server(), { create: 'never' }, '')
  })

  it('reports why a server refuses: it has just started, or another page is creating the ensemble', async () => {
    const young = page(await server(4500))
    expect((await young.joinEnsemble())[1].ensemble).toBe(young.own)
    expect(young.notices).toEqual([{ code: 'FounderNeeded', message: expect.stringContaining('has just started') }])
    const by = await server()
    const other = servers(by)
    await expect.poll(() => other.mayFound('t', '1'.repeat(32))).toMatchObject({ kind: 'granted' })
    await expectWaiting(by, {}, 'another page is creating it')
  })

  it('reports that the server is unreachable', async () => {
    const by = await server()
    await by.close()
    await expectWaiting(by, {}, 'cannot be reached')
  })

  it('rejects if only members with another secret answer', async () => {
    const by = await server()
    const detector = new SecretMismatchDetector(
      {
        signaling: servers(by).signaling(),
        topic: 'mismatches',
        self: 9 as ReplicaId,
        tag: '9'.repeat(32),
        now: () => 0,
      },
      () => undefined,
    )
    await detector.enter()
    await expect(page(by, { tag: '1'.repeat(32) }).joinEnsemble()).rejects.toMatchObject({ code: 'WrongSecret' })
    expect(by.health.granted).toBe(0)
  })

  it('rejects if another page looks for members with another secret, and does not call that a member', async () => {
    const by = await server()
    const refused = { code: 'WrongSecret', message: expect.stringMatching(/^Others use the name "e" with another/) }
    const both = ['1', '2'].map((digit) => page(by, { tag: digit.repeat(32) }).joinEnsemble())
    for (const entering of both) await expect(entering).rejects.toMatchObject(refused)
    expect(by.health.granted).toBe(0)
  })
})

describe('a page that has a replica', () => {
  it('keeps it, whichever members answer', async () => {
    const by = await server()
    await member(by, theirs)
    const one = page(by)
    one.disk.ensemble = one.own
    expect((await one.joinEnsemble())[1].ensemble).toBe(one.own)
    expect(one.calls).toEqual(['never'])
  })

  it('keeps an unused one if the server cannot record more ensembles', async () => {
    const by = await server(0, 1)
    const others = servers(by)
    await expect.poll(() => others.confirm('another topic', null, theirs)).toEqual({ kind: 'confirmed' })
    const one = page(by)
    Object.assign(one.disk, { ensemble: one.own, wasNeverWritten: true })
    expect((await one.joinEnsemble())[1].ensemble).toBe(one.own)
    expect(one.calls).toEqual(['never'])
  })

  it('ends its worker if its signal aborts while it looks for another ensemble', async () => {
    const giveUp = new AbortController()
    const one = page(await server(), { signal: giveUp.signal })
    Object.assign(one.disk, { ensemble: one.own, wasNeverWritten: true })
    const entering = one.joinEnsemble()
    entering.catch(() => undefined)
    await expect.poll(() => one.calls).toEqual(['never'])
    giveUp.abort()
    await expect(entering).rejects.toMatchObject({ code: 'Aborted' })
    expect(one.calls).toEqual(['never', 'terminate'])
  })

  it('keeps an empty one whichever members answer, because its peers may be in a frozen tab', async () => {
    const by = await server()
    await member(by, theirs)
    const one = page(by)
    Object.assign(one.disk, { ensemble: one.own, empty: true })
    expect((await one.joinEnsemble())[1].ensemble).toBe(one.own)
    expect(one.calls).toEqual(['never'])
  })

  it('discards an unused one if only another ensemble answers, but not if its own does', async () => {
    const by = await server()
    await member(by, theirs)
    const one = page(by)
    Object.assign(one.disk, { ensemble: one.own, wasNeverWritten: true })
    expect((await one.joinEnsemble())[1].ensemble).toBe(theirs)
    expect(one.calls).toEqual(['never', 'discard', 'terminate', 'join'])
    const two = page(by)
    Object.assign(two.disk, { ensemble: two.own, wasNeverWritten: true })
    await member(by, two.own, 300)
    expect((await two.joinEnsemble())[1].ensemble).toBe(two.own)
    expect(two.calls).toEqual(['never'])
  })

  it('with another secret joins if members with its own secret answer, and rejects if none does', async () => {
    const by = await server()
    const one = page(by)
    one.disk.barred = true
    await expect(one.joinEnsemble()).rejects.toMatchObject({ code: 'WrongSecret', message: 'held under another one' })
    expect([one.calls, by.health.granted]).toEqual([['never'], 0])
    await member(by, theirs)
    expect((await one.joinEnsemble())[1].ensemble).toBe(theirs)
    expect(one.calls).toEqual(['never', 'never', 'join'])
  })

  it('discards it if nothing was written to it and another ensemble answers', async () => {
    const by = await server()
    const one = page(by)
    Object.assign(one.disk, { ensemble: one.own, wasNeverWritten: true })
    expect((await one.joinEnsemble())[1].ensemble).toBe(one.own)
    await member(by, theirs)
    expect((await one.joinEnsemble())[1].ensemble).toBe(theirs)
    expect(one.calls).toEqual(['never', 'never', 'discard', 'terminate', 'join'])
  })
})

describe('a page that ended while creating an ensemble, before its grant was confirmed', () => {
  it('joins the ensemble that was created later, although its members are offline', async () => {
    const by = await server()
    const founder = servers(by)
    await expect.poll(() => founder.mayFound('t', '2'.repeat(32))).toMatchObject({ kind: 'granted' })
    expect(await founder.confirm('t', '2'.repeat(32), theirs)).toEqual({ kind: 'confirmed' })
    const one = page(by)
    Object.assign(one.disk, { ensemble: one.own, wasNeverWritten: true })
    const entering = one.joinEnsemble()
    await expect.poll(() => one.notices).toMatchObject([{ code: 'FounderNeeded' }])
    await member(by, theirs)
    expect((await entering)[1].ensemble).toBe(theirs)
    expect(one.calls).toEqual(['never', 'discard', 'terminate', 'join'])
  })
})

describe('a page that makes a fork', () => {
  it('waits until its last worker has released the parent', async () => {
    const one = page(await server(), { fork: theirs })
    one.disk.held = 2
    await one.joinEnsemble()
    expect(one.calls).toEqual(['fork', 'fork', 'fork'])
  })

  it('does not wait for ever', async () => {
    const one = page(await server(), { fork: theirs })
    one.disk.held = Number.POSITIVE_INFINITY
    await expect(one.joinEnsemble()).rejects.toMatchObject({ code: 'StillRunning' })
  })
})
