import { useEffect, useState } from 'react'
import { requestSync } from './background-sync.ts'
import { addChange, type Outbox } from './outbox.ts'

const DOCUMENTS = ['Trip report', 'Budget', 'Reading list'] as const

/** Each user's unsaved text in this tab. It outlives the editor, because any tab can switch accounts. */
export const drafts = new Map<string, { readonly doc: string; readonly text: string }>()

export function Editor({ outbox, user }: { outbox: Outbox; user: string }) {
  const [doc, setDoc] = useState<string>(drafts.get(user)?.doc ?? DOCUMENTS[0])
  const [text, setText] = useState(drafts.get(user)?.text ?? '')
  useEffect(() => void drafts.set(user, { doc, text }), [user, doc, text])
  const [isSaving, setSaving] = useState(false)
  const [copying, setCopying] = useState(0)
  const [error, setError] = useState('')
  const showError = ({ message }: Error): void => setError(`Not saved: ${message}`)

  // A change is durable only when `add` has resolved, so the text stays in its field until then.
  async function save(): Promise<void> {
    setError('')
    setSaving(true)
    await addChange(outbox, 'edit', { doc, text }).then(() => {
      drafts.delete(user)
      setText('')
      requestSync(user)
    }, showError)
    setSaving(false)
  }

  async function attach(input: HTMLInputElement): Promise<void> {
    const files = [...(input.files ?? [])]
    input.value = ''
    setError('')
    setCopying((count) => count + 1)
    const add = (file: File) => addChange(outbox, 'attach', { doc, file }).then(() => requestSync(user), showError)
    await Promise.all(files.map(add))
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
