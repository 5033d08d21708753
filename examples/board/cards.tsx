// Each card is a node of its own, so that people can change different cards concurrently.
import { type FormEvent, useState } from 'react'
import { type Keeper, toJson } from 'tabkeeper'
import { useValues } from 'tabkeeper/react'
import { Avatar, nameOf, type Person } from './people.tsx'

export const COLUMNS = ['To do', 'Doing', 'Done'] as const

export interface Card {
  readonly title: string
  readonly notes: string
  readonly column: string
}

interface Props {
  readonly keeper: Keeper
  readonly editorOf: (card: string) => Person | undefined
  readonly open: (card: string) => void
}

export function Columns({ keeper, editorOf, open }: Props) {
  const { values, error } = useValues<Card>('/cards')
  const cards = values.flatMap(({ name, value }) => (value ? { id: name, ...value } : []))
  if (error) return <p role="alert">{error.message}</p>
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
                <button key={id} type="button" className="card" onClick={() => open(id)}>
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
            <NewCard keeper={keeper} column={column} />
          </section>
        )
      })}
    </div>
  )
}

function NewCard({ keeper, column }: { readonly keeper: Keeper; readonly column: string }) {
  const [title, setTitle] = useState('')
  const [error, setError] = useState('')
  function add(event: FormEvent) {
    event.preventDefault()
    if (title.trim() === '') return
    const card: Card = { title: title.trim(), notes: '', column }
    // The field is free for the next card immediately, even while the board pauses.
    setTitle('')
    setError('')
    // The sequence number in a node's name keeps the cards in the order of their creation.
    keeper
      .create('/cards/card-', toJson(card), { mode: 'persistentSequential', parents: true })
      .catch(({ message }: Error) => setError(`"${card.title}" may not have been added: ${message}`))
  }
  return (
    <form className="new-card" onSubmit={add}>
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
