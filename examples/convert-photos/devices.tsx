// Adds and removes the user's own devices, which are members, and volunteers, who are guests.
import { useState } from 'react'
import type { GuestResult, Keeper } from 'tabkeeper'
import { useServeGuests } from 'tabkeeper/react'
import { renderSVG } from 'uqr'
import { Action } from './action.tsx'
import type { Photo } from './convert.ts'

const page = location.origin + location.pathname
const DAY = 86_400_000

/** A volunteer can send anything, and must not choose a path in the download. */
function check({ input, result }: GuestResult) {
  const { path, image } = result as Photo
  return path === input.path && image instanceof Blob && image.type === 'image/webp'
}

export function Devices({ keeper }: { keeper: Keeper }) {
  const { links, guests, error } = useServeGuests('photos', { check })
  const [offer, setOffer] = useState<{ link: string; text: string }>()
  const addDevice = async () =>
    setOffer({ link: await keeper.invitation({ page }), text: 'This link gives access to all your photos' })
  const addVolunteer = async () => {
    const terms = { queue: 'photos', tasks: ['convert'], expires: DAY, page: `${page}?volunteer` }
    const link = await keeper.invitation({ role: 'guest', ...terms })
    setOffer({ link, text: 'This link lets a volunteer see and convert photos for a day' })
  }
  // All members know the secret, so only a new secret removes one.
  const removeDevices = async () =>
    confirm('All other devices and volunteers lose access. You can then add those that should stay.') &&
    keeper.changeSecret({ secret: crypto.getRandomValues(new Uint8Array(32)) })

  return (
    <>
      <h2>Devices</h2>
      <Action run={addDevice}>Add a device</Action>
      <Action run={addVolunteer}>Add a volunteer</Action>
      <Action run={removeDevices}>Remove other devices</Action>
      <p role="alert">{error?.message}</p>
      {offer && (
        <label>
          {offer.text}
          <input id="link" readOnly value={offer.link} onFocus={({ target }) => target.select()} />
          <img
            width="280"
            alt="The link as a QR code"
            src={`data:image/svg+xml,${encodeURIComponent(renderSVG(offer.link, { border: 3 }))}`}
          />
        </label>
      )}
      <ul aria-label="Volunteers">
        {links.map(({ id, createdAt }) => (
          <li key={id}>
            Volunteer invited at {new Date(createdAt).toLocaleTimeString()}:{' '}
            {guests.some(({ link, ended }) => link === id && !ended) ? 'connected' : 'away'}{' '}
            <Action run={() => keeper.revoke(id)}>Remove</Action>
          </li>
        ))}
      </ul>
    </>
  )
}
