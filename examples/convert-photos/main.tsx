// A member's page shows the group's photos and works on them. A volunteer's page only works.
// To see how the library is used, read on in album.ts, convert.ts, photos.tsx and devices.tsx.
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { Keeper, KeeperError } from 'tabkeeper'
import { KeeperProvider, useKeeperState, useWorkFor } from 'tabkeeper/react'
import { Action } from './action.tsx'
import { deviceName } from './devices.tsx'
import { Photos, startWorker } from './photos.tsx'
import { count, NOTICES } from './status.ts'

// Put the address of your signaling server here: see the guide "Other browsers and devices".
const signaling = `${location.origin.replace('http', 'ws')}/signal`

function Member() {
  const { keeper, notice, error } = useKeeperState()
  const ensemble = error instanceof KeeperError && error.code === 'WrongSecret' && error.ensemble
  if (ensemble)
    return (
      <div className="card">
        <p>This device was removed. Open a new link to join again.</p>
        <Action run={() => Keeper.forget({ ensemble, force: true }).then(() => location.reload())}>
          Delete its photos and start over
        </Action>
      </div>
    )
  return (
    <>
      <p role="alert">{(notice && NOTICES[notice.code]) ?? error?.message}</p>
      {keeper ? <Photos keeper={keeper} signaling={signaling} /> : !error && <p>Connecting…</p>}
    </>
  )
}

function Volunteer() {
  const options = { slots: 'cores', device: deviceName, keepAwake: true } as const
  const { done, ended, notice, error } = useWorkFor(location.href, startWorker, options)
  return (
    <div className="card">
      <p role="status">
        You have converted {count(done, 'photo')}.{' '}
        {ended ? 'Your link has ended. Thank you!' : 'Keep this page open to help.'}
      </p>
      <p role="alert">
        {error?.message ?? (notice && !ended && 'Waiting for the device that invited you. Is its page still open?')}
      </p>
    </div>
  )
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    {location.search === '?volunteer' ? (
      <Volunteer />
    ) : (
      <KeeperProvider
        group="photos"
        signaling={[signaling]}
        device={deviceName}
        onInvitation={() => confirm('Open the photos of this link instead of yours?')}
      >
        <Member />
      </KeeperProvider>
    )}
  </StrictMode>,
)
