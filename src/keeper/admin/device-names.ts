import { fromUtf8 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { storedReplicas } from '../../member/local-data.ts'
import type { Inspection, KeeperEvents } from '../api.ts'
import { DEVICE_LENGTH_MAX } from '../options.ts'
import type { Administered } from './administered.ts'

/*
 * Stores and looks up the names that users give their devices (option `device`). There is one znode
 * for each replica, so that every page knows the names even while the other devices are offline.
 * Notices and `inspect()` use them.
 */

type Notice = KeeperEvents['notice']

const DEVICES = '/tk/devices'
/** The TTL of a name's znode, in milliseconds: it is deleted if it is not rewritten for a year. */
const TTL = 365 * 86_400_000
/** A page rewrites its name if the znode is older than this, in milliseconds. */
const RENEW_AFTER = 30 * 86_400_000
/** The timeout for looking up names, in milliseconds. */
const LOOK_UP_MAX = 1000

const pathOf = (replica: ReplicaId | string): string => `${DEVICES}/${replica}`

/** Resolves with the device names of these replicas, by id. Replicas without a name are omitted. */
export async function namesOf(
  replicas: readonly (ReplicaId | string)[],
  client: ZnodeClient,
): Promise<ReadonlyMap<string, string>> {
  const signal = AbortSignal.timeout(LOOK_UP_MAX)
  const names = new Map<string, string>()
  if ((await client.exists(DEVICES, { signal }).catch(swallow(null))) === null) return names
  const look = async (replica: string): Promise<void> => {
    const { data } = await client.getData(pathOf(replica), { signal })
    // Sanitize the name, because any member can write anything to this node.
    const name =
      data === null
        ? ''
        : fromUtf8(data)
            .replace(/\p{Cc}/gu, ' ')
            .slice(0, DEVICE_LENGTH_MAX)
    if (name !== '') names.set(replica, name)
  }
  await Promise.all([...new Set(replicas.map(String))].map((replica) => look(replica).catch(swallow())))
  return names
}

/** Resolves with the names of all named devices except this one. */
export async function devicesElsewhere(keeper: Administered): Promise<readonly string[]> {
  const { ensembleId } = await keeper.inspect()
  const here = await storedReplicas(keeper.ensemble, ensembleId as EnsembleId)
  const { children } = await keeper.getChildren(DEVICES).catch(() => ({ children: [] }))
  const others = children.filter((replica) => !here.includes(Number(replica) as ReplicaId))
  return [...new Set((await namesOf(others, keeper)).values())]
}

/** Adds to an inspection the device names of the replicas that it mentions. */
export async function withDevices(state: Inspection, client: ZnodeClient): Promise<Inspection> {
  const { replica, leader, parent, voters, links } = state
  const mentioned = [replica, leader ?? replica, parent ?? replica, ...voters, ...links.map(({ peer }) => peer)]
  const names = await namesOf(mentioned, client)
  return names.size === 0 ? state : { ...state, devices: { ...state.devices, ...Object.fromEntries(names) } }
}

/**
 * Replaces replica ids in a notice with device names: `replica 5` becomes `the page on Ann's
 * laptop`. A replica without a name keeps its id.
 */
export async function nameDevices(notice: Notice, client: ZnodeClient): Promise<Notice> {
  const { message, peer } = notice
  const mentioned = /\b(r)eplicas? (\d+(?:, \d+)*)/gi
  const names = await namesOf(
    [...message.matchAll(mentioned)].flatMap(([, , ids = '']) => ids.split(', ')),
    client,
  )
  const named = message.replace(mentioned, (whole, first: string, ids: string) => {
    const each = ids.split(', ')
    if (!each.some((id) => names.has(id))) return whole
    const called = each.map((id) => (names.has(id) ? `the page on ${names.get(id)}` : `replica ${id}`)).join(', ')
    return first === 'R' ? called.replace(/^./, (letter) => letter.toUpperCase()) : called
  })
  const device = names.get(String(peer))
  return { ...notice, message: named, ...(device === undefined ? {} : { device }) }
}

/**
 * Writes this page's device name once the page is linked to another browser. It writes nothing
 * before that, to keep a new ensemble empty. If the ensemble turns out to duplicate another one of
 * the same name, it can be discarded only while it is empty.
 */
export function keepName(name: string, keeper: Administered): void {
  let named: ReplicaId | null = null
  const look = async (): Promise<void> => {
    const { ensemble, ensembleId, replica, links } = await keeper.inspect()
    if (replica === named) return
    // `here` are the replicas that this browser stores. Any other peer is in another browser.
    // A Node process stores only its own.
    const here = 'indexedDB' in globalThis ? await storedReplicas(ensemble, ensembleId as EnsembleId) : []
    if (!links.some(({ peer, state }) => state === 'open' && !here.includes(peer))) return
    await writeName(name, replica, keeper)
    named = replica
  }
  // A failure, such as a write in an expiring session, is retried at the next `ensemble` event.
  const lookNow = (): void => void look().catch(swallow())
  keeper.addEventListener('ensemble', lookNow)
  lookNow()
}

async function writeName(name: string, replica: ReplicaId, client: ZnodeClient): Promise<void> {
  const path = pathOf(replica)
  const { stat } = await client.create(path, name, {
    mode: 'persistentWithTtl',
    ttl: TTL,
    parents: true,
    ifMissing: true,
  })
  const { data } = await client.getData(path)
  if (data === null || fromUtf8(data) !== name || Date.now() - stat.mtime > RENEW_AFTER)
    await client.setData(path, name)
}
