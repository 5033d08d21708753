import { useState } from 'react'

/** Runs the action of a click, and returns whether it is still running, and why it has failed. */
export function useAction() {
  const [isRunning, setRunning] = useState(false)
  const [error, setError] = useState('')
  function run(action: () => Promise<unknown>): void {
    setRunning(true)
    setError('')
    action()
      .catch(({ message }: Error) => setError(message))
      .finally(() => setRunning(false))
  }
  return { run, isRunning, error }
}
