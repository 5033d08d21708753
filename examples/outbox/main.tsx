// Each account has an ensemble of its own, without signaling, so it accepts changes offline.
import { StrictMode, useEffect, useMemo, useState, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { Keeper } from 'tabkeeper'
import { KeeperProvider, useKeeperState, useWorker } from 'tabkeeper/react'
import { offerReload } from '../common/reload.ts'
import { Action } from './action.tsx'
import { installServiceWorker, requestSync } from './background-sync.ts'
import { drafts, Editor } from './editor.tsx'
import { ensembleOf, handlersFor, type Outbox, openOutbox } from './outbox.ts'
import { Pending, UNSENT } from './pending.tsx'
import { ServerPanel } from './server-panel.tsx'

const ACCOUNTS = ['Work', 'Personal']

// This key stands in for your application's login, which all tabs share.
const LOGIN = 'outbox-user'
function setUser(user: string): void {
  localStorage.setItem(LOGIN, user)
  dispatchEvent(new Event('storage'))
}

function subscribe(changed: () => void): () => void {
  const stop = new AbortController()
  for (const type of ['storage', 'online', 'offline']) addEventListener(type, changed, { signal: stop.signal })
  return () => stop.abort()
}

const hasUnsent = async (outbox: Outbox): Promise<boolean> =>
  !(await outbox.tasks({ state: UNSENT, limit: 1 }).next()).done

async function signOut(outbox: Outbox, user: string): Promise<void> {
  if ((await hasUnsent(outbox)) && !confirm('Some changes have not been sent. Delete them and sign out?')) return
  await Keeper.forget({ ensemble: ensembleOf(user), force: true })
  setUser('')
}

function Workspace({ outbox, user }: { outbox: Outbox; user: string }) {
  const handlers = useMemo(() => handlersFor(outbox, user), [outbox, user])
  const { error } = useWorker(outbox, handlers, { whileOnline: true, slots: 2 })
  // The browser gives up a sync after three attempts, so it is requested again when the user leaves.
  useEffect(() => {
    const request = async (): Promise<void> => {
      if (document.hidden && (await hasUnsent(outbox).catch(() => false))) requestSync(user)
    }
    document.addEventListener('visibilitychange', request)
    return () => document.removeEventListener('visibilitychange', request)
  }, [outbox, user])
  return (
    <>
      <div className="bar">
        <p>
          <b>{user}</b> account
        </p>
        <div className="buttons">
          <button type="button" onClick={() => setUser('')}>
            Switch account
          </button>
          <Action run={() => signOut(outbox, user)}>Sign out</Action>
        </div>
      </div>
      {error && (
        <p role="alert" className="error">
          {error.message}
        </p>
      )}
      <div className="column">
        <Editor outbox={outbox} user={user} />
        <Pending outbox={outbox} />
      </div>
      <ServerPanel user={user} />
    </>
  )
}

function Account({ user }: { user: string }) {
  const { keeper, notice, error } = useKeeperState()
  useEffect(() => offerReload(error ?? notice), [error, notice])
  useEffect(() => {
    if (notice?.code === 'Removed') drafts.delete(user)
  }, [notice, user])
  const [outbox, setOutbox] = useState<Outbox>()
  const [failure, setFailure] = useState<Error>()
  useEffect(() => {
    if (keeper) openOutbox(keeper).then(setOutbox, setFailure)
  }, [keeper])
  if (keeper && outbox) return <Workspace outbox={outbox} user={user} />
  return (
    <p role="status" className="empty">
      {(error ?? failure ?? notice)?.message ?? 'Opening the outbox…'}
    </p>
  )
}

function App() {
  const user = useSyncExternalStore(subscribe, () => localStorage.getItem(LOGIN))
  const isOnline = useSyncExternalStore(subscribe, () => navigator.onLine)
  return (
    <>
      <header>
        <svg className="logo" viewBox="0 0 32 32" aria-hidden="true">
          <circle cx="16" cy="17" r="10" />
          <circle cx="16" cy="7" r="5" fill="var(--member-0)" />
          <circle cx="7" cy="22" r="5" fill="var(--member-1)" />
          <circle cx="25" cy="22" r="5" fill="var(--member-2)" />
        </svg>
        <h1>Outbox</h1>
        <p className="tagline">Edits and uploads that wait for the network</p>
        <p role="status" className="pill" data-kind={isOnline ? 'connected' : 'waiting'}>
          {isOnline ? 'Online' : 'Offline'}
        </p>
      </header>
      <main>
        {user ? (
          <KeeperProvider key={user} ensemble={ensembleOf(user)}>
            <Account user={user} />
          </KeeperProvider>
        ) : (
          <section className="card welcome">
            <h2>Choose an account</h2>
            <p className="lead">
              Each account has its own outbox in this browser. Switching accounts keeps unsent changes for later, and
              signing out deletes them.
            </p>
            <div className="buttons">
              {ACCOUNTS.map((name) => (
                <button key={name} type="button" className="primary" onClick={() => setUser(name)}>
                  {name}
                </button>
              ))}
            </div>
          </section>
        )}
      </main>
      <footer>
        <a href="../">All examples of Tabkeeper</a>
      </footer>
    </>
  )
}

installServiceWorker()
createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
)
