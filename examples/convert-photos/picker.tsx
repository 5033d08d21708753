// Lets the user drop or choose files.
import { type FileWithPath, fromEvent } from 'file-selector'
import { type SyntheticEvent, useState } from 'react'
import { count } from './status.ts'

/** `add` resolves with the number of files that were new. */
export function Picker({ add }: { add: (chosen: { path: string; file: File }[]) => Promise<number> }) {
  const [note, setNote] = useState('')
  const [problem, setProblem] = useState('')

  async function read(event: SyntheticEvent) {
    event.preventDefault()
    setNote('')
    setProblem('')
    const files = (await fromEvent(event.nativeEvent)) as FileWithPath[]
    // Otherwise choosing the same files again would fire no event.
    if (event.target instanceof HTMLInputElement) event.target.value = ''
    if (files.length === 0) return setNote('No files were found there.')
    const added = await add(files.map((file) => ({ path: file.relativePath.replace(/^\.?\//, ''), file })))
    if (added < files.length) setNote(`The album already listed ${count(files.length - added, 'file')} of these.`)
  }
  const take = (event: SyntheticEvent) => read(event).catch(({ message }) => setProblem(message))

  return (
    <fieldset onDragOver={(event) => event.preventDefault()} onDrop={take} onChange={take}>
      <legend>Drop JPEGs or a folder here</legend>
      <div className="buttons">
        <label className="button">
          Choose photos <input type="file" accept="image/jpeg" multiple />
        </label>
        <label className="button">
          Choose a folder <input type="file" {...{ webkitdirectory: '' }} />
        </label>
      </div>
      <p className="hint" aria-live="polite">
        {note}
      </p>
      <p role="alert">{problem}</p>
    </fieldset>
  )
}
