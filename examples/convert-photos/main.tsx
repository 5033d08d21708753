// A member's page shows the group's photos and works on them. A volunteer's page only works.
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { Keeper, KeeperError } from 'tabkeeper'
import { KeeperProvider, useKeeperState, useWorker, useWorkFor } from 'tabkeeper/react'
import { Action } from './action.tsx'
import { Devices } from './devices.tsx'
import { Photos } from './photos.tsx'

// Put the address of your signaling server here: see the guide "Other browsers and devices".
const signaling = [`${location.origin.replace('http', 'ws')}/signal`]
const device = /Mobi|Android/.test(navigator.userAgent) ? 'Phone' : 'Computer'
const startWorker = () => new Worker(new URL('./convert.ts', import.meta.url), { type: 'module' })

function Member() {
  const { keeper, notice, error } = useKeeperState()
  const worker = useWorker('photos', startWorker, { slots: 'cores', renewAfter: 50, keepAwake: true })
  const ensemble = error instanceof KeeperError && error.code === 'WrongSecret' && error.ensemble
  if (ensemble)
    return (
      <>
        <p>This device was removed. Open a new link to join again.</p>
        <Action run={() => Keeper.forget({ ensemble, force: true }).then(() => location.reload())}>
          Delete its photos and start over
        </Action>
      </>
    )
  return (
    <>
      <p role="alert">{worker.error?.message ?? (notice?.code !== 'Over' && notice?.message)}</p>
      {keeper ? <Photos keeper={keeper} /> : <p>Connecting…</p>}
      {keeper && <Devices keeper={keeper} />}
    </>
  )
}

function Volunteer() {
  const options = { slots: 'cores', device, keepAwake: true } as const
  const { done, ended, notice, error } = useWorkFor(location.href, startWorker, options)
  return (
    <>
      <p role="status">
        You have converted {done} photos. {ended ? 'Your link has ended. Thank you!' : 'Keep this page open to help.'}
      </p>
      <p role="alert">{error?.message ?? notice?.message}</p>
    </>
  )
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    {location.search === '?volunteer' ? (
      <Volunteer />
    ) : (
      <KeeperProvider
        group="photos"
        signaling={signaling}
        device={device}
        onInvitation={() => confirm('Open the photos of this link instead of yours?')}
      >
        <Member />
      </KeeperProvider>
    )}
  </StrictMode>,
)
