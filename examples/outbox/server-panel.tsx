// Shows what the server has received, and makes it fail. An application needs none of this.
import { useEffect, useState } from 'react'
import { Action } from './action.tsx'
import { API } from './api.ts'

interface Received {
  readonly key: string
  readonly doc: string
  readonly text: string
  readonly bytes?: number
}

const FAULTS = [
  [401, 'Expire the token', 'The next request gets a 401, and the page fetches a new token.'],
  [429, 'Limit the rate', 'For eight seconds, a request gets a 429, which holds the whole outbox.'],
  [503, 'Go down', 'For eight seconds, requests get a 503, and are retried with a backoff.'],
  [409, 'Refuse a change', 'The next change gets a 409, and holds its document until you decide.'],
] as const

export function ServerPanel({ user }: { user: string }) {
  const [received, setReceived] = useState<readonly Received[] | null>([])
  const [hint, setHint] = useState(
    // The service worker caches only the files of a build.
    `Choose a fault, then save a change. Or turn off your network, ${import.meta.hot ? '' : 'reload, '}or open a second tab.`,
  )
  useEffect(() => {
    const read = (): void =>
      void fetch(`${API}/received?user=${user}`)
        .then((response) => response.json())
        .then(setReceived, () => setReceived(null))
    read()
    const timer = setInterval(read, 1000)
    return () => clearInterval(timer)
  }, [user])

  async function fail(status: number, effect: string): Promise<void> {
    const { ok } = await fetch(`${API}/fault?status=${status}`, { method: 'POST' })
    setHint(ok ? effect : 'This host does not run the server.')
  }

  return (
    <div className="column">
      <section className="card">
        <h2>Make the server fail</h2>
        <div className="buttons">
          {FAULTS.map(([status, label, effect]) => (
            <Action key={status} run={() => fail(status, effect)}>
              {label}
            </Action>
          ))}
        </div>
        <p role="status" className="hint">
          {hint}
        </p>
      </section>
      <section className="card" id="received">
        <h2>On the server</h2>
        {received?.length ? (
          <ol>
            {received.map(({ key, doc, text, bytes }) => (
              <li key={key}>
                <span className="what" title={text}>
                  {text}
                </span>
                <span className="label">
                  {bytes !== undefined && `${Math.ceil(bytes / 1000).toLocaleString()} kB · `}
                  {doc}
                </span>
              </li>
            ))}
          </ol>
        ) : (
          <p className="empty">
            {received ? 'Nothing has arrived yet.' : 'The server cannot be reached.'}
            {!received && navigator.onLine && (
              <>
                {' '}
                Start it with <code>npm start</code>.
              </>
            )}
          </p>
        )}
      </section>
    </div>
  )
}
