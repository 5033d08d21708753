// Lists, adds and removes the user's devices, which are members, and volunteers, who are guests.
import { useEffect, useState } from 'react'
import type { GuestInfo, Keeper } from 'tabkeeper'
import { useMembers, useMembership, useServeGuests, useValue } from 'tabkeeper/react'
import { Action } from './action.tsx'
import { useFitness } from './fitness.ts'
import { Link, linkWarning, type Offer } from './link.tsx'
import { count, type Totals } from './status.ts'
import { useTool } from './tool.ts'

const page = location.origin + location.pathname
const DAY = 86_400_000

export const deviceName = /iPhone|iPad|Android|Mac|Windows/.exec(navigator.userAgent)?.[0] ?? 'Computer'

interface Device {
  /** The browser's id, by which a job reports its share. */
  readonly id: string
  readonly name: string
  readonly isWorking: boolean
  readonly isOwn?: boolean
}

/**
 * Returns whether the signaling server has the vote, which it gets with the first invitation.
 * STORED(0.8): its groups do not record their invitations.
 */
function useVotesAtServer(keeper: Keeper): boolean {
  const [votes, setVotes] = useState(false)
  useEffect(() => {
    keeper
      .inspect()
      .then(({ voters, devices }) => setVotes(voters.some((id) => devices?.[id]?.includes('signaling server'))))
      .catch(console.warn)
  }, [keeper])
  return votes
}

/** Returns the id of this browser, once it is known. */
export function useDeviceId(keeper: Keeper): string | undefined {
  const [id, setId] = useState<string>()
  useEffect(() => {
    keeper.inspect().then(({ browser }) => setId(browser), console.warn)
  }, [keeper])
  return id
}

/** Announces this page, and returns an entry for each open page of the user's devices. */
export function useDevices(keeper: Keeper, isWorking: boolean): Device[] {
  const id = useDeviceId(keeper)
  const group = id === undefined ? null : 'devices'
  useMembership(group, { id, name: deviceName, isWorking })
  return useMembers<Device>(group).members.flatMap(({ data }) => (data ? { ...data, isOwn: data.id === id } : []))
}

/** Returns a row for each device that is connected or has done work. */
function rowsOf(devices: readonly Device[], guests: readonly GuestInfo[], { by, open }: Totals, doing: string) {
  const rows = new Map<string, { id: string; name: string; state: string; done: number }>()
  function add(id: string, name: string, state: string) {
    if (!rows.has(id)) rows.set(id, { id, name, state, done: 0 })
    return rows.get(id)!
  }
  const active = open > 0 ? doing : 'ready'
  for (const { id, name, isOwn, isWorking } of devices.toSorted((a, b) => Number(b.isOwn) - Number(a.isOwn))) {
    const row = add(id, isOwn ? `${name} (this device)` : name, 'paused')
    if (isWorking) row.state = active
  }
  const nameOf = (device: string | null, isGuest: boolean) => `${device ?? 'Device'}${isGuest ? ' (volunteer)' : ''}`
  for (const { id, device, ended } of guests) if (!ended) add(id, nameOf(device, true), active)
  for (const { id, device, isGuest, done } of by) add(id, nameOf(device, isGuest), 'away').done += done
  return [...rows.values()]
}

interface Props {
  readonly keeper: Keeper
  readonly devices: readonly Device[]
  readonly totals: Totals
  readonly isWorking: boolean
  readonly setWorking: (isWorking: boolean) => void
}

export function Devices({ keeper, devices, totals, isWorking, setWorking }: Props) {
  const { name: queue, signaling, task, check, words } = useTool()
  const { links, guests, error } = useServeGuests(queue, { check })
  const { problem } = useFitness()
  const [offer, setOffer] = useState<Offer>()
  const show = async (link: string, text: string) => setOffer({ link, text, warning: await linkWarning(signaling) })
  // A device that is away is in no list, so the group remembers that it has invited one.
  const [hasInvited, setInvited] = useValue('/has-invited', false)
  const rows = rowsOf(devices, guests, totals, words.doing)
  const votesAtServer = useVotesAtServer(keeper)
  const hasOthers = hasInvited || votesAtServer || offer !== undefined || rows.length > 1 || links.length > 0
  const addDevice = async () => {
    await show(await keeper.invitation({ page }), `This link gives access to all your ${words.files}`)
    setInvited(true)
  }
  const addVolunteer = async () => {
    const terms = { queue, tasks: [task], expires: DAY, page: `${page}?volunteer` }
    const link = await keeper.invitation({ role: 'guest', ...terms })
    await show(
      link,
      `This link lets a volunteer see and ${words.verb} ${words.files} for a day, and see all their names`,
    )
  }
  // All members know the secret, so only a new secret removes one.
  const removeDevices = async () =>
    confirm('All other devices and volunteers lose access. You can then add those that should stay.') &&
    keeper.changeSecret({ secret: crypto.getRandomValues(new Uint8Array(32)) })

  return (
    <section className="card">
      <h2>Devices</h2>
      <ul aria-label="Devices" className="devices">
        {rows.map(({ id, name, state, done }) => (
          <li key={id}>
            <b>{name}</b> <span data-state={state}>{state}</span> <span>{count(done, words.item)}</span>
            <progress value={done} max={totals.done || 1} aria-label={`Share of ${name}`} />
          </li>
        ))}
      </ul>
      {problem ? (
        <p role="alert">{problem}</p>
      ) : (
        <label>
          <input type="checkbox" checked={isWorking} onChange={() => setWorking(!isWorking)} /> {words.toggle}
        </label>
      )}
      <div className="buttons">
        <Action run={addDevice}>Add a device</Action>
        <Action run={addVolunteer}>Add a volunteer</Action>
        {hasOthers && (
          <Action className="quiet" run={removeDevices}>
            Remove other devices
          </Action>
        )}
      </div>
      <p role="alert">{error?.message}</p>
      {offer && <Link {...offer} />}
      {offer && <Action run={async () => setOffer(undefined)}>Hide the link</Action>}
      <ul aria-label="Volunteers" className="hint">
        {links.map(({ id, createdAt }) => (
          <li key={id}>
            Volunteer invited at {new Date(createdAt).toLocaleTimeString([], { timeStyle: 'short' })}:{' '}
            {guests.some(({ link, ended }) => link === id && !ended) ? 'connected' : 'away'}{' '}
            <Action className="quiet" run={() => keeper.revoke(id)}>
              Remove
            </Action>
          </li>
        ))}
      </ul>
    </section>
  )
}
