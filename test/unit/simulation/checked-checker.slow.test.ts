import { expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import type { SessionId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { judge } from '../../simulation/history/check.ts'
import { readAnswer, writeAnswer } from '../../simulation/history/reference-answers.ts'
import { ReferenceTree } from '../../simulation/history/reference-tree.ts'
import { isWrite } from '../../simulation/history/trail.ts'
import type { History, LogEntry, Op, Result, SessionEvent } from '../../simulation/history/types.ts'
import { type Plain, search, type Witness } from './exhaustive-search.ts'
import { create, get, remove, type SentRequest, Story, set, sync } from './story.ts'

const CLIENTS = 2

/** One request of a client, and how the simulated service handles it: in most cases correctly. */
interface Act {
  readonly client: number
  readonly op: Op
  /** Of a write: whether it is executed, and whether it is answered. */
  readonly fate: 'done' | 'late' | 'unheard' | 'undone' | 'lied'
  /** Of a read: how many commits the replica lags behind, and how many more its reply does. */
  readonly lag: number
  readonly staleBy: number
  /** Does the replica wait until it has applied what the session has seen? */
  readonly careful: boolean
}

const path = fc.constantFrom('/a', '/b')
const op: fc.Arbitrary<Op> = fc.oneof(
  { weight: 2, arbitrary: path.map((at) => create(at, 'c') as Op) },
  {
    weight: 3,
    arbitrary: fc.tuple(path, fc.constantFrom('x', 'y'), fc.constantFrom(-1, 0, 1)).map((a) => set(...a) as Op),
  },
  { weight: 1, arbitrary: path.map((at) => remove(at) as Op) },
  { weight: 5, arbitrary: path.map((at) => get(at)) },
  { weight: 2, arbitrary: fc.constant(sync) },
)
const act: fc.Arbitrary<Act> = fc.record({
  client: fc.nat(CLIENTS - 1),
  op,
  fate: fc.constantFrom('done', 'done', 'done', 'done', 'late', 'unheard', 'undone', 'lied'),
  lag: fc.constantFrom(0, 0, 0, 1, 2),
  staleBy: fc.constantFrom(0, 0, 0, 0, 0, 0, 1),
  careful: fc.constantFrom(true, true, true, false),
})

/**
 * A service that handles each request as `acts` says. The zxids of its replies claim that all is
 * correct.
 */
function play(acts: readonly Act[]): Story {
  const story = new Story()
  const clients = Array.from({ length: CLIENTS }, (_, at) => story.client(`client ${at}`))
  const late: SentRequest[] = []
  const seen = clients.map(() => CLIENTS)
  for (const { client, op, fate, lag, staleBy, careful } of acts) {
    const sender = clients[client]
    // A connection answers in order, so a client with a late reply sends nothing more.
    if (sender === undefined || late.some(({ by }) => by === sender)) continue
    const request = sender.sends(op)
    if (isWrite(op)) {
      if (fate === 'undone') continue
      story.commits(request)
      request.right = brief(request.right ?? {})
      if (fate === 'late') late.push(request)
      if (fate === 'done') sender.receives(request)
      if (fate === 'lied') sender.receives(request, { error: ERROR_CODES.NodeExists })
      if (fate === 'done' || fate === 'lied') seen[client] = story.log.length
    } else {
      const position = Math.max(story.log.length - lag, careful ? (seen[client] ?? 0) : CLIENTS)
      const reply = brief(readAnswer(treeAt(story.log, Math.max(CLIENTS, position - staleBy)), op, sender.session))
      sender.receives(request, reply, story.log[position - 1]?.zxid ?? (0 as Zxid))
      seen[client] = position
    }
  }
  for (const request of late) request.by.receives(request)
  return story
}

function treeAt(log: readonly LogEntry[], position: number): ReferenceTree {
  const tree = new ReferenceTree()
  for (const entry of log.slice(0, position)) tree.apply(entry)
  return tree
}

/** The parts of a result that both checkers compare. */
const brief = ({ error, path, data, stat }: Result): Result => ({
  ...(error === undefined ? {} : { error }),
  ...(path === undefined ? {} : { path }),
  ...(data === undefined ? {} : { data }),
  ...(stat?.version === undefined || path !== undefined ? {} : { stat: { version: stat.version } }),
})

/** The history without zxids and log, as a client sees it. */
function plain(story: Story): Plain[] {
  return story.clients.flatMap(({ events }, client) =>
    events.flatMap((event) => {
      if (event.kind !== 'invoke') return []
      const answer = events.find((one) => one.kind === 'reply' && one.xid === event.xid)
      const reply = answer?.kind === 'reply' ? { at: answer.at, result: answer.result } : null
      return [{ client, invoked: event.at, op: event.op, reply }]
    }),
  )
}

/** The same history with the log and the zxids of the explanation that the search has found. */
function retold(story: Story, { commits, shows }: Witness): History {
  const tree = new ReferenceTree()
  const log: LogEntry[] = []
  const add = (entry: LogEntry): void => {
    tree.apply(entry)
    log.push(entry)
  }
  for (const entry of story.log.slice(0, CLIENTS)) add(entry)
  for (const { call, at } of commits) {
    const session = BigInt(call.client + 1) as SessionId
    const zxid = makeZxid(1, log.length + 1)
    tree.at(zxid, 0)
    if (!isWrite(call.op)) throw new Error('a read is committed')
    const { body } = writeAnswer(tree, call.op, session)
    const cxid = story.clients[call.client]?.events.find((one) => one.kind === 'invoke' && one.at === call.invoked)
    if (cxid?.kind !== 'invoke') throw new Error('a write that was not requested')
    const origin = story.log.find((one) => one.session === session)?.origin ?? 0
    add({ zxid, session, cxid: cxid.xid, origin, time: 0, body, at, ms: at })
  }
  const sessions = story.clients.map(({ name, events }, client) => ({
    name,
    events: events.map((event): SessionEvent => {
      if (event.kind !== 'reply') return event
      const call = [...shows.keys()].find((one) => one.client === client && one.reply?.at === event.at)
      const position = CLIENTS + (call === undefined ? 0 : (shows.get(call) ?? 0))
      return { ...event, zxid: log[position - 1]?.zxid ?? (0 as Zxid) }
    }),
  }))
  return { log, sessions, settledSince: null, endedMs: 0 }
}

it('the checker refuses every history that no order of events explains, and accepts every explanation of an exhaustive search', async () => {
  const seen = { explained: 0, unexplained: 0 }
  await fc.assert(
    fc.property(fc.array(act, { minLength: 1, maxLength: 8 }), (acts) => {
      const story = play(acts)
      const witness = search(plain(story), CLIENTS)
      seen[witness === null ? 'unexplained' : 'explained']++
      if (witness === null) expect(judge(story.history())).not.toEqual([])
      else expect(judge(retold(story, witness))).toEqual([])
    }),
    { numRuns: 3000 },
  )
  // Both cases occurred often.
  expect(seen.explained).toBeGreaterThan(300)
  expect(seen.unexplained).toBeGreaterThan(300)
})
