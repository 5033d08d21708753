// One job converts the photos. Its id is fixed, so every device shows it, also after a reload.
import { downloadZip } from 'client-zip'
import { type FileWithPath, fromEvent } from 'file-selector'
import { memo, type SyntheticEvent, useState } from 'react'
import { type Keeper, TaskFailedError } from 'tabkeeper'
import { useJob } from 'tabkeeper/react'
import { Action } from './action.tsx'
import type { Photo } from './convert.ts'

const JOB = 'album'
const HINTS = {
  adding: 'Keep the adding page open until all are stored.',
  stored: 'All are stored, so you can reload this page.',
  incomplete: 'The others were not stored: drop the same folder again.',
}

export function Photos({ keeper }: { keeper: Keeper }) {
  const queue = keeper.queue('photos')
  const { progress, results, reason, error } = useJob<Photo>('photos', JOB)
  const [problem, setProblem] = useState('')
  const converted = results.filter((photo) => photo !== undefined)

  async function convert(event: SyntheticEvent) {
    event.preventDefault()
    setProblem('')
    const photos = ((await fromEvent(event.nativeEvent)) as FileWithPath[])
      .filter(({ type }) => type === 'image/jpeg')
      .map((image) => ({ path: image.relativePath.replace(/^\.?\//, ''), image }))
      .sort((a, b) => (a.path < b.path ? -1 : 1))
    if (photos.length === 0) throw new Error('There is no JPEG among these files.')
    await (await queue.map('convert', photos, { id: JOB, shared: { quality: 75 }, keepAwake: true })).added
  }
  const take = (event: SyntheticEvent) => convert(event).catch(({ message }) => setProblem(message))

  return (
    <>
      {(progress === null || progress.inputs === 'incomplete') && (
        <fieldset onDragOver={(event) => event.preventDefault()} onDrop={take} onChange={take}>
          <legend>Drop a folder of JPEGs here</legend>
          <label>
            Or choose a folder <input type="file" {...{ webkitdirectory: '' }} />
          </label>
          <label>
            Or choose photos <input type="file" accept="image/jpeg" multiple />
          </label>
        </fieldset>
      )}
      {progress && (
        <>
          <progress value={progress.total - progress.open} max={progress.total} aria-label="Progress" />
          <p role="status">
            {progress.done} of {progress.total} photos converted{progress.failed > 0 && `, ${progress.failed} failed`}.{' '}
            {HINTS[progress.inputs]} {reason && `(${reason})`}
          </p>
          <ul aria-label="Shares">
            {progress.by.map(({ id, device, isGuest, done }) => (
              <li key={id}>
                <meter value={done} max={progress.done} /> {device}
                {isGuest && ' of a volunteer'}: {done}
              </li>
            ))}
          </ul>
          {converted.length > 0 && <Action run={() => download(converted)}>Download all</Action>}
          {progress.failed > 0 && <Action run={async () => (await queue.job(JOB))?.retry()}>Retry failures</Action>}
          <Action run={async () => (await queue.job(JOB))?.delete()}>Clear</Action>
        </>
      )}
      <p role="alert">{problem || (error instanceof TaskFailedError ? error.failure.message : error?.message)}</p>
      <div id="results">
        {converted.map((photo) => (
          <Preview key={photo.path} {...photo} />
        ))}
      </div>
    </>
  )
}

const Preview = memo(({ path, image }: Photo) => {
  const show = (element: HTMLImageElement) => {
    element.src = URL.createObjectURL(image)
    return () => URL.revokeObjectURL(element.src)
  }
  return (
    <div>
      <img ref={show} alt="" loading="lazy" />
      {path}, {Math.ceil(image.size / 1000)} kB
    </div>
  )
})

async function download(photos: readonly Photo[]) {
  // The old extension stays, so that a.jpg and a.jpeg do not get the same name.
  const zip = await downloadZip(photos.map(({ path, image }) => ({ name: `${path}.webp`, input: image }))).blob()
  const href = URL.createObjectURL(zip)
  Object.assign(document.createElement('a'), { href, download: 'photos.zip' }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
