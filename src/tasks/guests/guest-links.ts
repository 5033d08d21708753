/*
 * The znodes about *guests*: untrusted pages that only run tasks, and join through an invitation
 * *link*. A *serving page* is one that hands tasks to guests. Under `/tk/guests/QUEUE`, a node
 * `link-ID` stores the settings of each link, and an ephemeral node `page-ID` lists the guests of
 * each serving page.
 */
import { toBase64, toHex } from '../../base/bytes.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { refuse } from '../../client/arguments.ts'
import { jsonOf } from '../../recipes/json.ts'
import { childrenOf, dataOrNull } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import { checkInteger, checkLabels, checkNumber, checkTaskName, checkWord, isLabels, type Labels } from '../names.ts'
import type { QueueContext } from '../queue-context.ts'
import type { GuestInfo, GuestTerms } from './guest-types.ts'

export interface GuestLink {
  readonly id: string
  /**
   * 32 random bytes in base64. Guests and serving pages find each other through a signaling server.
   * The topic (channel name) that they use there, and their encryption key, are derived from these
   * bytes.
   */
  readonly key: string
  /** The id of the ensemble that created the link. The link is valid only there. */
  readonly ensemble: string
  /** The task names that guests may run. */
  readonly tasks: readonly string[]
  /** How many tasks the link's guests may run concurrently at each serving page. */
  readonly slots: number
  /** Milliseconds after which a guest that still holds a task is dropped. */
  readonly timeout: number
  /**
   * The worker labels of the link's guests, which tasks can require. They include `guest: true`.
   */
  readonly labels: Labels
  /** When the link expires, in milliseconds since 1970; null for never. */
  readonly until: number | null
}

/** The name prefix of a link's znode. */
export const LINK = 'link-'
/** The name prefix of the znode in which a serving page reports the guests that it serves. */
export const REPORT = 'page-'
export const guestsPath = (queue: string): string => `/tk/guests/${checkWord('queue', queue)}`

const TIMER_MAX = 2 ** 31 - 1

/** Validates the terms and stores a new link. Rejects with BadArguments if they are invalid. */
export async function createLink(
  { client, random, wallTime }: QueueContext,
  { queue, tasks, expires, slots = 64, timeout = 300_000, labels = {} }: GuestTerms,
  ensemble: string,
): Promise<GuestLink> {
  const parent = guestsPath(queue)
  if (!Array.isArray(tasks) || tasks.length === 0) throw refuse('tasks', 'must list the names that guests may run')
  const bytes = new Uint8Array(48)
  random(bytes)
  const link: GuestLink = {
    id: toHex(bytes.subarray(0, 16)),
    key: toBase64(bytes.subarray(16)),
    ensemble,
    tasks: tasks.map((name) => checkTaskName('tasks', name)),
    slots: checkInteger('slots', slots, 1, 1024),
    timeout: checkInteger('timeout', timeout, 1, TIMER_MAX),
    labels: checkLabels('labels', { ...checkLabels('labels', labels), guest: true }),
    until: expires === undefined ? null : wallTime() + checkNumber('expires', expires, 1, Number.MAX_SAFE_INTEGER),
  }
  const path = `${parent}/${LINK}${link.id}`
  await untilAnswered(client, () => client.create(path, JSON.stringify(link), { parents: true, ifMissing: true }))
  return link
}

/** Reads a node as JSON. Returns null if the node is missing or its data is not JSON. */
async function readJson(client: ZnodeClient, path: string): Promise<unknown> {
  const node = await dataOrNull(client, path)
  try {
    return node && jsonOf(node)
  } catch {
    return null
  }
}

/** Reads a link's znode. Returns null if it is missing or invalid. */
export async function readLink(client: ZnodeClient, path: string): Promise<GuestLink | null> {
  const link = Object(await readJson(client, path)) as GuestLink
  const { id, key, tasks, slots, timeout, labels } = link
  const isWhole = typeof key === 'string' && Array.isArray(tasks) && slots > 0 && timeout > 0 && isLabels(labels)
  return isWhole && path.endsWith(LINK + id) ? link : null
}

/** Returns the guests that all serving pages report. Implements `TaskQueue.guests`. */
export async function listGuests(client: ZnodeClient, queue: string): Promise<readonly GuestInfo[]> {
  const parent = guestsPath(queue)
  const names = (await childrenOf(client, parent)).filter((name) => name.startsWith(REPORT)).sort()
  const reports = await Promise.all(names.map((name) => readJson(client, `${parent}/${name}`)))
  return reports.flatMap((report) => (Array.isArray(report) ? report : [])).filter((one) => typeof one?.id === 'string')
}
