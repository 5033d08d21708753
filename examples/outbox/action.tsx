import { type ReactNode, useState } from 'react'

/** A button that is disabled while `run` runs, and shows its error. */
export function Action({ run, children }: { run: () => Promise<unknown>; children: ReactNode }) {
  const [{ isRunning, error }, setState] = useState({ isRunning: false, error: '' })
  async function start(): Promise<void> {
    setState({ isRunning: true, error: '' })
    setState({ isRunning: false, error: await run().then(() => '', String) })
  }
  return (
    <>
      <button type="button" disabled={isRunning} onClick={start}>
        {children}
      </button>
      {error && (
        <span role="alert" className="error">
          {error}
        </span>
      )}
    </>
  )
}
