// Lets the user drop or choose files, or take a sample.
import { type FileWithPath, fromEvent } from 'file-selector'
import { type SyntheticEvent, useState } from 'react'
import { Action } from './action.tsx'

export interface Chosen {
  /** The file's name, after the folders that were chosen with it. */
  readonly path: string
  readonly file: File
}

/** Matches the files that operating systems and file servers add to a folder. */
const SYSTEM_FILE =
  /(^|\/)(\.[^/]*|(eh)?thumbs\.db|desktop\.ini)$|(^|\/)(__MACOSX|@eaDir|\$RECYCLE\.BIN|\.(thumbnails|Trash|Spotlight|fseventsd)[^/]*)\//i

const { compare } = new Intl.Collator('en', { numeric: true })

async function fetchSample([path, url]: [string, string]): Promise<Chosen> {
  const response = await fetch(url).catch(() => null)
  if (!response?.ok) throw new Error('The sample could not be downloaded. Check the connection, and try again.')
  const blob = await response.blob()
  return { path, file: new File([blob], path, { type: blob.type, lastModified: 0 }) }
}

interface Props {
  readonly legend: string
  /** The label of the button that chooses files. */
  readonly label: string
  readonly accept: string
  /** The address of each file of the sample, by its name. */
  readonly sample: Readonly<Record<string, string>>
  /** Takes the files, sorted by path. The message of its error is shown. */
  readonly add: (chosen: readonly Chosen[]) => Promise<void>
}

export function Picker({ legend, label, accept, sample, add }: Props) {
  const [note, setNote] = useState('')
  const [problem, setProblem] = useState('')

  async function read(event: SyntheticEvent) {
    event.preventDefault()
    setNote('')
    setProblem('')
    const files = (await fromEvent(event.nativeEvent)) as FileWithPath[]
    // Otherwise choosing the same files again would fire no event.
    if (event.target instanceof HTMLInputElement) event.target.value = ''
    const chosen = files
      .map((file) => ({ path: file.relativePath.replace(/^\.?\//, ''), file }))
      .filter(({ path }) => !SYSTEM_FILE.test(path))
      .sort((a, b) => compare(a.path, b.path))
    if (chosen.length === 0) setNote('No files were found there.')
    else await add(chosen)
  }
  const take = (event: SyntheticEvent) => read(event).catch(({ message }) => setProblem(message))

  async function addSample() {
    setNote('')
    setProblem('')
    await add(await Promise.all(Object.entries(sample).map(fetchSample)))
  }

  return (
    <fieldset onDragOver={(event) => event.preventDefault()} onDrop={take} onChange={take}>
      <legend>{legend}</legend>
      <div className="buttons">
        <label className="button">
          {label} <input type="file" accept={accept} multiple />
        </label>
        <label className="button">
          Choose a folder <input type="file" {...{ webkitdirectory: '' }} />
        </label>
        <Action run={addSample}>Try a sample</Action>
      </div>
      <p className="hint" aria-live="polite">
        {note}
      </p>
      <p role="alert">{problem}</p>
    </fieldset>
  )
}
