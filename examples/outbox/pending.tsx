import { useEffect, useMemo, useState } from 'react'
import type { TaskReasonCode, TaskReport } from 'tabkeeper'
import { useTasks } from 'tabkeeper/react'
import { Action } from './action.tsx'
import type { ChangeName, Outbox } from './outbox.ts'

export const UNSENT = ['waiting', 'delayed', 'blocked', 'running', 'failed'] as const
const SHOWN = 100

const WORDS: Partial<Record<TaskReasonCode, string>> = {
  running: 'Sending',
  failed: 'Not sent',
  backoff: 'Will try again',
  'worker-offline': 'Waiting for the network',
  'timed-pause': 'The server has asked for a pause',
  'retry-after': 'The server has asked for a pause',
  'group-order': 'Behind an earlier change',
  'group-stopped': 'Behind a change that was not sent',
}

function Row({ outbox, report }: { outbox: Outbox; report: TaskReport }) {
  const { id, name, group, addedAt, state, reasonCode, failure, progress } = report
  const task = useMemo(() => outbox.handle(name as ChangeName, id), [outbox, name, id])
  const [label, setLabel] = useState('…')
  useEffect(() => {
    task.input().then(
      (change) => setLabel('file' in change ? change.file.name : change.text),
      // The input is gone if the change was sent meanwhile.
      () => setLabel('A change'),
    )
  }, [task])
  return (
    <li data-state={state}>
      <span className="what" title={label}>
        {label}
      </span>
      <span className="label">
        {group} · {new Date(addedAt).toLocaleTimeString([], { timeStyle: 'short' })}
      </span>
      <span className="pill">
        {WORDS[reasonCode] ?? 'Waiting'}
        {failure && (reasonCode === 'failed' || reasonCode === 'backoff') && `: ${failure.message}`}
      </span>
      <span className="buttons">
        {state === 'failed' && <Action run={() => task.retry()}>Retry</Action>}
        {reasonCode === 'backoff' && <Action run={() => task.runNow()}>Retry now</Action>}
        <Action run={() => task.delete()}>Discard</Action>
      </span>
      {typeof progress === 'number' && <progress aria-label={`Upload of ${label}`} value={progress} />}
    </li>
  )
}

export function Pending({ outbox }: { outbox: Outbox }) {
  const { tasks, isPending, error } = useTasks(outbox, { state: UNSENT, order: 'added', limit: SHOWN })
  return (
    <section className="card" id="pending">
      <div className="bar">
        <h2>Not sent yet</h2>
        {tasks.length > 0 && (
          <p className="hint">{tasks.length < SHOWN ? `${tasks.length} in this browser` : `The oldest ${SHOWN}`}</p>
        )}
      </div>
      {error && (
        <p role="alert" className="error">
          {error.message}
        </p>
      )}
      {tasks.length > 0 ? (
        <ol>
          {tasks.map((report) => (
            <Row key={report.id} outbox={outbox} report={report} />
          ))}
        </ol>
      ) : (
        !error && <p className="empty">{isPending ? 'Loading…' : 'Nothing is waiting.'}</p>
      )}
    </section>
  )
}
