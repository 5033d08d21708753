import { useState } from 'react'
import { explain } from './problems.ts'

/** Runs the action of a click, and returns whether it is still running, and why it has failed. */
export function useAction() {
  const [isRunning, setRunning] = useState(false)
  const [error, setError] = useState('')
  /** `failure` is the sentence that says what has not happened. */
  function run(failure: string, action: () => Promise<unknown>): void {
    setRunning(true)
    setError('')
    action()
      .catch((cause) => {
        console.warn(cause)
        setError(`${failure} ${explain(cause)}`)
      })
      .finally(() => setRunning(false))
  }
  return { run, isRunning, error }
}
