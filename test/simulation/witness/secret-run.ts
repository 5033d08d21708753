// The profile `secret` adds real sessions and clients to the pages of run.ts, which write, sync and
// compete for a lock. Fencing, download and fork are the real code. A fenced log accepts no record,
// whoever has the vote. Browser tests cover the stored record and the server's mark on the topic.
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import type { Clock } from '../../../src/client/clock.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { readRetired } from '../../../src/member/server-log/server-log-chunk.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { makeMovedLog } from '../../../src/replica/service/first-log.ts'
import { Server } from '../../../src/sessions/server.ts'
import { copyOf, emptyDisk, recover } from '../disk.ts'
import { Node } from '../node.ts'
import type { Random } from '../random.ts'
import { Violation } from '../violation.ts'
import { checksumCipher } from './checksum-cipher.ts'
import { type LogServer, NEXT } from './log-server.ts'
import { Scene, type WitnessReport } from './scene.ts'
import { SimulatedSocket, Wire } from './server-path.ts'
import { votesAlone } from './states.ts'
import { MARK, TOPIC } from './stored-records.ts'

const CHILD = { ensemble: 'c'.repeat(32) as EnsembleId, replica: 99 as ReplicaId }
const ignore = (): void => undefined

interface Page {
  readonly node: Node
  readonly boot: number
  readonly sessions: Sessions
  /** It has created the lock's node, and has not been suspended or frozen since. */
  holds: boolean
}

/**
 * A page changes the secret at any step, while pages and servers crash. Replicas, servers and
 * clients are the product's. The other pages are never told.
 *
 * - S1: the fork has every acknowledged write that the changing page's disk has as committed.
 *
 * If a signaling server has the only vote:
 *
 * - S2: the fork has every acknowledged write, also if the acknowledgement comes later.
 * - S3: after the fence the old ensemble stores nothing, and answers no `sync`.
 * - S4: a lock has one holder in both ensembles together, and the fork gets it in the end.
 */
export class SecretRun {
  readonly #scene: Scene
  readonly #pages = new Map<Node, Page>()
  /** The zxid of each acknowledged write, by its node's name. */
  readonly #acknowledged = new Map<string, number>()
  readonly #fenced = new Set<string>()
  #hasVote = false
  #isQuiet = false
  #writes = 0

  constructor(seed: number, only: readonly string[] | null = null) {
    const scene = new Scene(seed, only, {
      checkers: null,
      makeServer: () => new Server(),
      started: (node) => this.#pages.set(node, this.#open(node)),
      check: (node) => {
        const page = this.#pages.get(node)
        if (page !== undefined && node.frozen) page.holds = false
      },
      stored: (_, __, { server }) => {
        if (this.#fenced.has(server.url)) throw new Violation('S3', `${server.url} stores a record after the fence`)
      },
      written: () => this.#acknowledged.size,
    })
    this.#scene = scene
    scene.asks = (node, random) => this.#act(node, random)
    scene.causeFaults()
  }

  live(): Promise<WitnessReport> {
    const scene = this.#scene
    return scene.play(async () => {
      const random = scene.world.random('change')
      await scene.pass(random.int(0, 25_000))
      // An idle leader learns of the fence only by its lease.
      this.#isQuiet = random.is(0.4)
      if (this.#isQuiet) await scene.pass(500)
      const present = (): Node[] => scene.nodes.filter(({ alive, frozen }) => alive && !frozen)
      if (!(await scene.until(60_000, () => present().length > 0))) return scene.count('no-page')
      const changer = random.pick(present())
      const holder = [...this.#pages.values()].find((page) => this.#holds(page))
      if (holder !== undefined && holder.node !== changer && random.is(0.5)) scene.cutOff(holder.node, 20_000)
      scene.end(changer, random, random.pick(['leave', 'crash']), null)
      await scene.pass(30)
      scene.nodes.splice(scene.nodes.indexOf(changer), 1)
      const { committed } = changer.options.disk
      await this.#demandAll(this.#fork(changer, await this.#retire(random)), committed)
    })
  }

  /** Retires and reads each server's log. After a crash the page begins again. */
  async #retire(random: Random): Promise<(readonly ServerLogRecord[])[]> {
    const scene = this.#scene
    const { world, path } = scene
    const page = { id: CHILD.replica, boot: 0, frozen: false, backlog: [], replica: {} } as unknown as Node
    const clock = {
      now: () => world.now,
      wait: (ms: number) => new Promise<undefined>((resolve) => world.after(ms, page, () => resolve(undefined))),
    }
    const fence = (url: string): Promise<void> =>
      new Promise((resolve, reject) => {
        const wire = new Wire(path, page, url, reject)
        const retire = async (): Promise<void> => {
          await wire.server.retire()
          // Without a log there is nothing to fence. LogServer checks that no new one is confirmed.
          if (!wire.server.site.wasFencedEmpty && !wire.server.ended) this.#fenced.add(url)
          wire.toPage(resolve)
        }
        wire.toServer(() => void retire().catch(reject))
      })
    for (let attempt = 0; attempt < 100; attempt++) {
      const logs: (readonly ServerLogRecord[])[] = []
      let isOver = false
      const steps = async (): Promise<void> => {
        for (const url of scene.urls) {
          await fence(url)
          const log = { key: checksumCipher(), topic: TOPIC, ensemble: MARK, next: NEXT }
          logs.push(await readRetired({ ...log, socket: new SimulatedSocket(path, page, url) }, undefined, clock))
        }
      }
      void steps()
        .catch(ignore)
        .then(() => {
          isOver = true
        })
      const strike = random.pick(['page', 'server', 'none', 'none'] as const)
      if (!(await scene.until(strike === 'none' ? 60_000 : random.exp(100), () => isOver))) {
        scene.count(`${strike}-interrupts-the-change`)
        if (strike === 'server') scene.restart(scene.servers.get(random.pick(scene.urls)) as LogServer)
      }
      page.boot++
      if (logs.length < scene.urls.length) continue
      this.#hasVote = this.#isVoteFenced
      scene.say(`the old logs are read: ${scene.states()}`)
      scene.count(this.#hasVote ? 'changed-with-the-vote' : 'changed-without-the-vote')
      return logs
    }
    throw new Violation('S1', `the change does not finish:${scene.states()}`)
  }

  #fork({ options }: Node, logs: (readonly ServerLogRecord[])[]): Page {
    const { now } = this.#scene.world
    const time = { now, wall: 1_800_000_000_000 + now }
    const { epoch, base, config, snapshot } = makeMovedLog(
      recover(copyOf(options.disk)),
      logs,
      CHILD,
      new Server(),
      time,
    )
    const first = { acceptedEpoch: epoch, currentEpoch: epoch, base, baseConfig: config, committed: base }
    const disk = { ...emptyDisk(CHILD.ensemble, CHILD.replica, []), ...first, snapshot: [...snapshot] }
    const { listener: _, ...same } = options
    const node = new Node({ ...same, disk })
    node.start()
    return this.#open(node)
  }

  async #demandAll(fork: Page, committed: number): Promise<void> {
    const scene = this.#scene
    const tryLock = (): void => {
      if (!fork.holds) this.#lock(fork)
      scene.world.after(50, null, tryLock)
    }
    tryLock()
    const isAlone = (): boolean => {
      const other = this.#hasVote && fork.holds && [...this.#pages.values()].find((page) => this.#holds(page))
      if (other) throw new Violation('S4', `${other.node.id} still holds the lock that the fork has given away`)
      return fork.holds
    }
    if (!(await scene.until(40_000, isAlone))) throw new Violation('S4', 'the fork never gets the lock')
    this.#isQuiet = false
    scene.heal()
    await scene.until(8000, () => !isAlone())
    let written: readonly string[] | undefined
    void fork.sessions.client.getChildren('/').then(({ children }) => {
      written = children
    })
    await scene.until(1000, () => written !== undefined)
    for (const [name, zxid] of this.#acknowledged)
      if ((this.#hasVote || zxid <= committed) && !written?.includes(name))
        throw new Violation(zxid <= committed ? 'S1' : 'S2', `${name} was acknowledged, and the fork lacks it`)
  }

  #open(node: Node): Page {
    const { world } = this.#scene
    const { boot, replica } = node
    const clock: Clock = {
      now: () => world.now,
      after: (ms, then) => {
        let isOn = node.boot === boot
        world.after(Math.ceil(ms), node, () => isOn && then())
        return () => {
          isOn = false
        }
      },
    }
    const connect = async () => {
      for (;;) {
        const [near, far] = memoryPipe()
        if (node.boot === boot && replica?.clientConnected(far, { from: 'page', address: '' })) return near
        await new Promise<void>((resolve) => clock.after(100, resolve))
      }
    }
    const sessions = new Sessions(connect, { clock, random: () => world.random('clients').real(), keptByHost: true })
    const page = { node, boot, sessions, holds: false }
    sessions.onState(() => {
      page.holds = false
    })
    return page
  }

  get #isVoteFenced(): boolean {
    return [...this.#scene.servers.values()].some((one) => this.#fenced.has(one.url) && votesAlone(one))
  }

  #holds = ({ node, boot, holds }: Page): boolean => holds && node.boot === boot && !node.frozen

  #lock(page: Page): void {
    const { sessions } = page
    if (sessions.state !== 'connected') return
    sessions.client.create('/lock', null, { mode: 'ephemeral' }).then(() => {
      page.holds = sessions.state === 'connected'
    }, ignore)
  }

  #act(node: Node, random: Random): void {
    const page = this.#pages.get(node)
    if (page?.boot !== node.boot || page.sessions.state !== 'connected') return
    const { client } = page.sessions
    if (this.#isQuiet || random.is(0.2)) {
      const scene = this.#scene
      const isTooLate = this.#isVoteFenced
      const stale = new Violation('S3', `${node.id} gets an answer to a sync that it has asked for after the fence`)
      client.sync('/').then(() => isTooLate && scene.breaks(stale), ignore)
    } else if (random.is(0.25)) this.#lock(page)
    else {
      const name = `write-${++this.#writes}`
      client.create(`/${name}`).then(({ stat }) => this.#acknowledged.set(name, stat.czxid), ignore)
    }
  }
}
