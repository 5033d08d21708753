// A list of the tabs that have this page open. A tab is on it until it closes.
import { StrictMode, useEffect, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { KeeperProvider, useKeeperState, useMembers, useMembership } from 'tabkeeper/react'
import { offerReload } from '../common/reload.ts'

interface Person {
  name: string
}

function People() {
  const [name, setName] = useState('')
  const { state, notice, error } = useKeeperState()
  useEffect(() => offerReload(error ?? notice), [error, notice])
  const me = useMembership('people', { name })
  const { members } = useMembers<Person>('people')

  if (error) return <p role="alert">{error.message}</p>
  return (
    <>
      <label>
        Your name <input value={name} maxLength={40} onChange={(event) => setName(event.target.value)} />
      </label>
      <ul>
        {members.map(({ id, data }) => (
          <li key={id}>
            {data?.name || 'Somebody'}
            {id === me.id && ' (you)'}
          </li>
        ))}
      </ul>
      {state !== 'connected' && <p role="status">{notice?.message ?? 'Connecting…'}</p>}
    </>
  )
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <h1>Who is here</h1>
    <KeeperProvider ensemble="who-is-here">
      <People />
    </KeeperProvider>
  </StrictMode>,
)
