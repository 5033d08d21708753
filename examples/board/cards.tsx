// Each card is a node of its own, so that people can change different cards concurrently.
import { type FormEvent, useEffect, useState } from 'react'
import type { Keeper } from 'tabkeeper'
import { useValues } from 'tabkeeper/react'
import { Avatar, nameOf, type Person } from './people.tsx'
import { explain } from './problems.ts'
import { useUnsent } from './unsent.ts'

export const COLUMNS = ['To do', 'Doing', 'Done'] as const

export interface Card {
  readonly title: string
  readonly notes: string
  readonly column: string
}

interface Props {
  readonly keeper: Keeper
  readonly editorOf: (card: string) => Person | undefined
  /** The card whose editor was closed last. */
  readonly closed: string | null
  readonly open: (card: string) => void
}

export function Columns({ keeper, editorOf, closed, open }: Props) {
  const { values, error } = useValues<Card>('/cards')
  const cards = values.flatMap(({ name, value }) => (value ? { id: name, ...value } : []))
  const { unsent, problem, add } = useUnsent(keeper)
  // A card that moves gets a new button, which may appear only after its editor has closed.
  const closedIn = cards.find(({ id }) => id === closed)?.column
  useEffect(() => {
    if (closed && closedIn && document.activeElement === document.body) document.getElementById(closed)?.focus()
  }, [closed, closedIn])
  if (error) return <p role="alert">The cards could not be read. {explain(error)}</p>
  return (
    <div className="columns">
      {COLUMNS.map((column) => {
        const own = cards.filter((card) => card.column === column)
        return (
          <section key={column} aria-label={column} className="column">
            <h2>
              {column} <small>{own.length}</small>
            </h2>
            {own.map(({ id, title, notes }) => {
              const editor = editorOf(id)
              return (
                <button key={id} id={id} type="button" className="card" onClick={() => open(id)}>
                  <b>{title}</b>
                  {notes && <span className="notes">{notes}</span>}
                  {editor && (
                    <span className="editor">
                      <Avatar person={editor} /> {nameOf(editor)} is editing
                    </span>
                  )}
                </button>
              )
            })}
            {unsent.map(
              ([id, card]) =>
                card?.column === column && (
                  <div key={id} className="card unsent">
                    <b>{card.title}</b>
                    <small>Only in this browser so far. {problem}</small>
                  </div>
                ),
            )}
            <NewCard column={column} add={add} />
          </section>
        )
      })}
      <small className="help">Open a card to edit it, or to move it to another column.</small>
    </div>
  )
}

function NewCard({ column, add }: { readonly column: string; readonly add: (card: Card) => void }) {
  const [title, setTitle] = useState('')
  const [error, setError] = useState('')
  function submit(event: FormEvent) {
    event.preventDefault()
    if (title.trim() === '') return
    try {
      add({ title: title.trim(), notes: '', column })
      setTitle('')
      setError('')
    } catch {
      setError('The card was not added, because this browser has no space for it.')
    }
  }
  return (
    <form className="new-card" onSubmit={submit}>
      <input
        aria-label={`New card in ${column}`}
        placeholder="+ Add a card"
        maxLength={120}
        value={title}
        onChange={({ target }) => setTitle(target.value)}
      />
      {title !== '' && <button type="submit">Add</button>}
      <p role="alert">{error}</p>
    </form>
  )
}
