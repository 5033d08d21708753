// A job converts the photos. All pages of the group work on it and show it, also after a reload.
import { type Job, Keeper, TaskFailedError } from 'tabkeeper'

const chooser = document.querySelector<HTMLInputElement>('input[type=file]')!
const link = document.querySelector<HTMLInputElement>('#link')!
const results = document.getElementById('results')!
const say = (id: string, text: string) => {
  document.getElementById(id)!.textContent = text
}
const complain = (error: unknown) =>
  say('notice', error instanceof TaskFailedError ? error.failure.message : String(error))

function open() {
  const onNotice = ({ code, message }: { code: string; message: string }) =>
    say('notice', code === 'Over' ? '' : message)
  // Put the address of your signaling server here: see the guide "Other browsers and devices".
  const signaling = [`${location.origin.replace('http', 'ws')}/signal`]
  const onInvitation = () => confirm('Open the photos of this link instead of yours?')
  return Keeper.openGroup({ name: 'photos', signaling, onInvitation, onNotice })
}

async function showProgress(job: Job<File>, signal: AbortSignal) {
  const inputsAre = {
    adding: 'Keep this page open until all are stored.',
    stored: 'All are stored, so you can reload this page.',
    incomplete: 'The others were not stored: drop them again.',
  }
  for await (const { total, done, failed, open, inputs } of job.events({ signal })) {
    document.querySelector('progress')!.value = total === 0 ? 0 : (total - open) / total
    const hint = open > 0 || inputs !== 'stored' ? inputsAre[inputs] : ''
    say('status', `${done} of ${total} photos converted${failed > 0 ? `, ${failed} failed` : ''}. ${hint}`)
  }
}

async function showResults(job: Job<File>, signal: AbortSignal) {
  for (const old of results.querySelectorAll('a')) URL.revokeObjectURL(old.href)
  results.replaceChildren()
  for await (const { index, value: photo } of job.results({ signal })) {
    const href = URL.createObjectURL(photo)
    const download = Object.assign(document.createElement('a'), { href, download: photo.name })
    download.style.order = String(index)
    download.append(
      Object.assign(new Image(), { src: href, alt: '' }),
      `${photo.name}, ${Math.ceil(photo.size / 1000)} kB`,
    )
    results.append(download)
  }
}

try {
  const keeper = await open()
  const queue = keeper.queue('photos')
  // Names the job that all pages show.
  const latest = keeper.cell<string>('latest-job')
  const start = () => new Worker(new URL('./convert.ts', import.meta.url), { type: 'module' })
  await queue.worker(start, { slots: 'cores', renewAfter: 50 })
  link.value = await keeper.invitation({ page: location.href })
  link.addEventListener('focus', () => link.select())

  const convert = async (files: FileList | null | undefined) => {
    if (!files?.length) return
    say('notice', '')
    const job = await queue.map('convert', [...files], { shared: { quality: 75 } })
    const before = (await latest.get())?.value
    await latest.set(job.id)
    if (before !== undefined) await (await queue.job(before))?.delete()
    await job.added
  }
  chooser.addEventListener('change', () => void convert(chooser.files).catch(complain))
  addEventListener('dragover', (event) => event.preventDefault())
  addEventListener('drop', (event) => {
    event.preventDefault()
    convert(event.dataTransfer?.files).catch(complain)
  })
  chooser.disabled = false
  say('status', 'No photos yet.')

  let shown = new AbortController()
  for await (const now of latest.watch()) {
    const job = now && (await queue.job<File>(now.value))
    if (!job) continue
    shown.abort()
    shown = new AbortController()
    const { signal } = shown
    for (const show of [showProgress, showResults])
      show(job, signal).catch((error) => signal.aborted || complain(error))
  }
} catch (error) {
  complain(error)
}
