import { type ReactNode, startTransition, useActionState } from 'react'

/** A button that is disabled while `run` runs, and shows its error. */
export function Action({ run, children }: { run: () => Promise<unknown>; children: ReactNode }) {
  const [error, start, isRunning] = useActionState(() => run().then(() => '', String), '')
  return (
    <>
      <button type="button" disabled={isRunning} onClick={() => startTransition(start)}>
        {children}
      </button>
      {error && <span role="alert">{error}</span>}
    </>
  )
}
