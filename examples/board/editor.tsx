// Edits one card under a lock. The lock ends when the dialog or the tab closes.
import { type FormEvent, useEffect, useRef, useState } from 'react'
import { jsonOf, type Keeper, KeeperError, type Op, toJson } from 'tabkeeper'
import { useKeeperState, useLock } from 'tabkeeper/react'
import { type Card, COLUMNS } from './cards.tsx'
import { nameOf, type Person } from './people.tsx'
import { explain } from './problems.ts'
import { useAction } from './use-action.ts'

interface Props {
  readonly keeper: Keeper
  readonly id: string
  readonly me: Person
  /** The person who has announced that she edits this card in another tab. */
  readonly other: Person | undefined
  readonly onLock: (hasLock: boolean) => void
  readonly close: () => void
}

const CHANGED = 'Somebody has changed this card while you were away. Saving replaces that change.'

export function Editor({ keeper, id, me, other, onLock, close }: Props) {
  const path = `/cards/${id}`
  const dialog = useRef<HTMLDialogElement>(null)
  const { hold, error: lockError } = useLock(`card:${id}`)
  const { state } = useKeeperState()
  const { run, isRunning, error } = useAction()
  const [draft, setDraft] = useState<Card | null>(null)
  const [warning, setWarning] = useState('')
  const firstVersion = useRef<number>(null)

  useEffect(() => dialog.current?.showModal(), [])
  // The card is read once the lock is held, because the previous holder may have changed it. A page
  // that has slept gets a new hold, and keeps its draft.
  useEffect(() => {
    if (hold === null) return
    onLock(true)
    keeper.getData(path).then(
      (node) => {
        firstVersion.current ??= node.stat.version
        setWarning(node.stat.version === firstVersion.current ? '' : CHANGED)
        setDraft((kept) => kept ?? jsonOf<Card>(node) ?? null)
      },
      (failure: Error) => {
        const isDeleted = failure instanceof KeeperError && failure.code === 'NoNode'
        setWarning(isDeleted ? 'Somebody has deleted this card.' : `The card could not be read. ${explain(failure)}`)
      },
    )
    return () => onLock(false)
  }, [keeper, path, hold, onLock])

  // The keeper refuses the write if this page has lost the lock without noticing.
  const commit = (op: Op) => hold && run('Your change may not have been saved.', () => keeper.multi([op]).then(close))
  function save(event: FormEvent) {
    event.preventDefault()
    commit({ op: 'setData', path, data: toJson({ ...draft, title: draft?.title.trim() }) })
  }
  const canWrite = hold !== null && draft !== null && !isRunning
  function status() {
    if (state !== 'connected') return 'Not connected. Keep this open, and save when the connection is back.'
    if (hold !== null) return ''
    if (other === undefined) return 'Waiting for this card…'
    if (other.id === me.id) return 'You are editing this card in another tab.'
    return `${nameOf(other)} is editing this card. It opens when it is your turn.`
  }

  return (
    <dialog ref={dialog} aria-label="Edit card" onClose={close}>
      <form onSubmit={save}>
        <h2>Edit card</h2>
        <p role="status">{status()}</p>
        {draft && <Fields card={draft} change={setDraft} />}
        <p role="alert">{error || (lockError && explain(lockError)) || warning}</p>
        <div className="buttons">
          {draft && (
            <button type="submit" className="primary" disabled={!canWrite}>
              Save
            </button>
          )}
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          {draft && (
            <button
              type="button"
              className="danger"
              disabled={!canWrite}
              onClick={() => commit({ op: 'delete', path })}
            >
              Delete
            </button>
          )}
        </div>
      </form>
    </dialog>
  )
}

function Fields({ card, change }: { readonly card: Card; readonly change: (card: Card) => void }) {
  const title = useRef<HTMLInputElement>(null)
  useEffect(() => title.current?.focus(), [])
  const field = (name: keyof Card) => ({
    value: card[name],
    onChange: ({ target }: { target: { value: string } }) => change({ ...card, [name]: target.value }),
  })
  return (
    <>
      <label>
        Title{' '}
        <input ref={title} required pattern=".*\S.*" title="More than spaces" maxLength={120} {...field('title')} />
      </label>
      <label>
        Notes <textarea rows={4} maxLength={2000} {...field('notes')} />
      </label>
      <label>
        Column
        <select {...field('column')}>
          {COLUMNS.map((column) => (
            <option key={column}>{column}</option>
          ))}
        </select>
      </label>
    </>
  )
}
