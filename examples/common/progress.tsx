// Shows how far the work is, and the time left.
import { useEffect, useEffectEvent, useState } from 'react'
import { useKeeper, useTasks } from 'tabkeeper/react'
import { useLoaded } from './loaded.ts'
import { closingAdvice, count, type Sample, type Situation, type Totals, timeLeft } from './status.ts'
import { useTool } from './tool.ts'

/** The estimate uses about this many seconds, so that it follows devices that join or leave. */
const SAMPLES = 60

export function Progress({ totals, here, isPaused }: { totals: Totals; here: Situation; isPaused?: boolean }) {
  const { name, words } = useTool()
  const { total, open, done, failed } = totals
  // A volunteer is not trusted to declare a file damaged, so such a task waits for a member.
  const { tasks } = useTasks(open > 0 && !here.isAnyWorking ? name : null, { state: ['waiting', 'running'] })
  const isRefused = tasks.length > 0 && tasks.every(({ reasonCode }) => reasonCode === 'worker-unfit')
  // A member's worker can refuse a task too, so check that a volunteer was invited at all.
  const keeper = useKeeper()
  const links = useLoaded(isRefused ? name : null, async () => keeper?.guestLinks())
  const needsMember = isRefused && links?.some(({ queue }) => queue === name)
  function outlook() {
    if (isPaused) return <p>Paused on all devices.</p>
    if (!needsMember) return <TimeLeft open={open} ended={done + failed} />
    return (
      <p>
        No volunteer could {words.verb} the remaining {count(open, words.item)}. To finish, turn on “{words.toggle}” on
        one of your devices.
      </p>
    )
  }
  return (
    <>
      <progress value={done + failed} max={total} aria-label="Progress" />
      <div role="status">
        <p className="numbers">
          {done} of {total} {words.item}s {words.done}
          {failed > 0 && `, ${failed} failed`}.
        </p>
        {open > 0 && outlook()}
        <p className="hint">{closingAdvice(isPaused ? { ...totals, open: 0 } : totals, here, words)}</p>
      </div>
    </>
  )
}

function TimeLeft({ open, ended }: { open: number; ended: number }) {
  const { words } = useTool()
  const [samples, setSamples] = useState<readonly Sample[]>([])
  const sample = useEffectEvent(() => setSamples([...samples.slice(-SAMPLES), { at: performance.now(), ended }]))
  useEffect(() => {
    const timer = setInterval(() => sample(), 1000)
    return () => clearInterval(timer)
  }, [])
  return <p>{timeLeft(samples, open, words.item)}</p>
}
