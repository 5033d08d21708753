// A report is a task in the board's queue. Any member's page writes it, even after the page that
// asked for it has closed.
import { useState } from 'react'
import { jsonOf, type Keeper, toJson } from 'tabkeeper'
import { useTasks, useValue, useWorker } from 'tabkeeper/react'
import { type Card, COLUMNS } from './cards.tsx'
import { nameOf, type Person } from './people.tsx'
import { explain } from './problems.ts'
import { useAction } from './use-action.ts'

interface Written {
  readonly lines: readonly string[]
  readonly askedBy: string
  readonly writtenBy: string
}

async function summarize(keeper: Keeper): Promise<string[]> {
  const cache = await keeper.cache('/cards').ready()
  const cards = [...cache.nodes.values()].flatMap((node) => jsonOf<Card>(node) ?? [])
  await cache.close()
  return COLUMNS.map((column) => {
    const titles = cards.filter((card) => card.column === column).map(({ title }) => title)
    return `${column}: ${titles.join(', ') || 'nothing'}`
  })
}

export function Report({ keeper, me }: { readonly keeper: Keeper; readonly me: Person }) {
  const [takesTasks, setTakesTasks] = useState(true)
  const [report] = useValue<Written | null>('/report', null)
  const { tasks } = useTasks('reports', { state: ['waiting', 'running'] })
  const { run, isRunning, error } = useAction()
  const worker = useWorker(takesTasks ? 'reports' : null, {
    async report(askedBy: string, context) {
      const written: Written = { lines: await summarize(keeper), askedBy, writtenBy: nameOf(me) }
      // This write is committed together with the task's completion, so exactly once.
      context.alsoCommit([{ op: 'setData', path: '/report', data: toJson(written) }])
    },
  })
  async function ask() {
    await keeper.create('/report', toJson(null), { ifMissing: true })
    await keeper.queue('reports').add('report', nameOf(me))
  }

  return (
    <section aria-label="Report" className="panel">
      <h2>Report</h2>
      {report ? (
        <div className="report">
          {report.lines.map((line) => (
            <p key={line}>{line}</p>
          ))}
          <small>
            {report.askedBy} asked, and {report.writtenBy}'s page wrote it.
          </small>
        </div>
      ) : (
        <small>A report is a task, which any open page of this board may take.</small>
      )}
      <p role="status">{tasks.length > 0 && 'A report is in the queue.'}</p>
      <button type="button" disabled={isRunning} onClick={() => run('The report may not have been requested.', ask)}>
        Ask for a report
      </button>
      <label className="check">
        <input type="checkbox" checked={takesTasks} onChange={() => setTakesTasks(!takesTasks)} />
        This page takes tasks
      </label>
      <p role="alert">{error || (worker.error && `This page takes no tasks. ${explain(worker.error)}`)}</p>
    </section>
  )
}
