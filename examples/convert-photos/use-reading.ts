// A loop over a job's results ends with the job, which gets more if it is retried or resumed.
import { useEffect, useEffectEvent, useState } from 'react'
import type { JobProgress } from 'tabkeeper'

/** The pause after an error, in milliseconds. */
const RETRY_AFTER = 5000

/**
 * Runs `read`, and runs it again after its end if it has failed, or if the job's progress has changed
 * since its start. Returns the message of its error. While `progress` is null, nothing runs.
 */
export function useReading(progress: JobProgress | null, read: (signal: AbortSignal) => Promise<void>): string {
  const [retries, setRetries] = useState(0)
  const now = progress && `${progress.done} ${progress.open} ${retries}`
  const [startedAt, setStartedAt] = useState(now)
  const [end, setEnd] = useState<{ readonly problem: string }>()
  if (now !== startedAt && (end || now === null || startedAt === null)) {
    setStartedAt(now)
    setEnd(undefined)
  }
  const readLatest = useEffectEvent(read)
  useEffect(() => {
    if (startedAt === null) return
    const stop = new AbortController()
    const finish = (problem: string) => stop.signal.aborted || setEnd({ problem })
    readLatest(stop.signal).then(
      () => finish(''),
      ({ message }) => finish(message),
    )
    return () => stop.abort()
  }, [startedAt])
  useEffect(() => {
    if (!end?.problem) return
    const timer = setTimeout(() => setRetries((n) => n + 1), RETRY_AFTER)
    return () => clearTimeout(timer)
  }, [end])
  return end?.problem ?? ''
}
