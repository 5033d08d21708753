import { fromUtf8 } from '../../base/bytes.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { storedReplicas } from '../../member/local-data.ts'
import type { Inspection, KeeperEvents } from '../api.ts'
import type { Keeper } from '../keeper.ts'
import { DEVICE_LENGTH_MAX } from '../options.ts'

/*
 * The names that people gave their devices. They are in the tree, so that each page still knows
 * them when the others are away. A page loads this when it has a name, or is told of a replica.
 */

type Notice = KeeperEvents['notice']

const DEVICES = '/tk/devices'
/** A name is deleted when no page has written it again for a year, in milliseconds. */
const TTL = 365 * 86_400_000
/** A page writes its name again after this time, in milliseconds. */
const RENEW_AFTER = 30 * 86_400_000
/** A notice does not wait longer than this for the names in it, in milliseconds. */
const LOOK_UP_MAX = 1000

const pathOf = (replica: ReplicaId | string): string => `${DEVICES}/${replica}`

/** The names of these replicas' devices, as far as there are any. */
export async function namesOf(
  replicas: readonly (ReplicaId | string)[],
  client: ZnodeClient,
): Promise<ReadonlyMap<string, string>> {
  const signal = AbortSignal.timeout(LOOK_UP_MAX)
  const names = new Map<string, string>()
  if ((await client.exists(DEVICES, { signal }).catch(() => null)) === null) return names
  const look = async (replica: string): Promise<void> => {
    const { data } = await client.getData(pathOf(replica), { signal })
    // Any member can write anything there.
    const name =
      data === null
        ? ''
        : fromUtf8(data)
            .replace(/\p{Cc}/gu, ' ')
            .slice(0, DEVICE_LENGTH_MAX)
    if (name !== '') names.set(replica, name)
  }
  await Promise.all([...new Set(replicas.map(String))].map((replica) => look(replica).catch(() => undefined)))
  return names
}

/** The names of all other devices that have one. */
export async function devicesElsewhere(keeper: Keeper): Promise<readonly string[]> {
  const { ensembleId } = await keeper.inspect()
  const here = await storedReplicas(keeper.ensemble, ensembleId as EnsembleId)
  const { children } = await keeper.getChildren(DEVICES).catch(() => ({ children: [] }))
  const others = children.filter((replica) => !here.includes(Number(replica) as ReplicaId))
  return [...new Set((await namesOf(others, keeper)).values())]
}

/** Adds the names of the devices whose replicas it mentions. */
export async function withDevices(state: Inspection, client: ZnodeClient): Promise<Inspection> {
  const { replica, leader, parent, voters, links } = state
  const mentioned = [replica, leader ?? replica, parent ?? replica, ...voters, ...links.map(({ peer }) => peer)]
  const names = await namesOf(mentioned, client)
  return names.size === 0 ? state : { ...state, devices: { ...state.devices, ...Object.fromEntries(names) } }
}

/**
 * Calls replicas by the names of their devices: `replica 5` becomes `the page on Ann's laptop`. A
 * replica without a name stays as it is.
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
 * Writes the name of this page's device as soon as a page of another browser could read it. Before
 * that it writes nothing: an ensemble that is still empty may give way to another one.
 */
export function keepName(name: string, keeper: Keeper): void {
  let named: ReplicaId | null = null
  const look = async (): Promise<void> => {
    const { ensemble, ensembleId, replica, links } = await keeper.inspect()
    if (replica === named) return
    const here = await storedReplicas(ensemble, ensembleId as EnsembleId)
    if (!links.some(({ peer, state }) => state === 'open' && !here.includes(peer))) return
    await writeName(name, replica, keeper)
    named = replica
  }
  // What fails now, such as a write in a session that ends, is tried again at the next change.
  const lookNow = (): void => void look().catch(() => undefined)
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
