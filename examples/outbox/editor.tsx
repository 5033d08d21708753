import { useState } from 'react'
import { addChange, type Outbox } from './outbox.ts'

const DOCUMENTS = ['Trip report', 'Budget', 'Reading list'] as const

export function Editor({ outbox }: { outbox: Outbox }) {
  const [doc, setDoc] = useState<string>(DOCUMENTS[0])
  const [text, setText] = useState('')
  const [isSaving, setSaving] = useState(false)
  const [copying, setCopying] = useState(0)
  const [error, setError] = useState('')
  const showError = ({ message }: Error): void => setError(`Not saved: ${message}`)

  // A change is durable only when `add` has resolved, so the text stays in its field until then.
  async function save(): Promise<void> {
    setError('')
    setSaving(true)
    await addChange(outbox, 'edit', { doc, text }).then(() => setText(''), showError)
    setSaving(false)
  }

  async function attach(input: HTMLInputElement): Promise<void> {
    const files = [...(input.files ?? [])]
    input.value = ''
    setError('')
    setCopying((count) => count + 1)
    await Promise.all(files.map((file) => addChange(outbox, 'attach', { doc, file }).catch(showError)))
    setCopying((count) => count - 1)
  }

  return (
    <section className="card">
      <div className="bar">
        <h2>Write</h2>
        <select aria-label="Document" value={doc} onChange={({ target }) => setDoc(target.value)}>
          {DOCUMENTS.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </div>
      <textarea
        aria-label="Text"
        placeholder="Add a paragraph…"
        rows={3}
        value={text}
        readOnly={isSaving}
        onChange={({ target }) => setText(target.value)}
      />
      <div className="buttons">
        <button type="button" className="primary" disabled={isSaving || text.trim() === ''} onClick={save}>
          Save
        </button>
        <label className="button">
          {copying > 0 ? 'Storing files…' : 'Attach files'}
          <input type="file" multiple onChange={({ target }) => attach(target)} />
        </label>
      </div>
      {error && (
        <p role="alert" className="error">
          {error}
        </p>
      )}
    </section>
  )
}
