import { type ReactNode, useState } from 'react'

interface Props {
  readonly run: () => Promise<unknown>
  readonly className?: string
  readonly children: ReactNode
}

/** A button that is disabled while `run` runs, and shows its error. */
export function Action({ run, className, children }: Props) {
  const [isRunning, setRunning] = useState(false)
  const [error, setError] = useState('')
  function start() {
    setRunning(true)
    setError('')
    run()
      .catch(({ message }) => setError(message))
      .finally(() => setRunning(false))
  }
  return (
    <>
      <button type="button" className={className} disabled={isRunning} onClick={start}>
        {children}
      </button>
      {error && <span role="alert">{error}</span>}
    </>
  )
}
