// Work in forty plain tasks. All open tabs take some; if one closes, others do its tasks. For a job
// with `queue.map` and a shared value, see convert-photos.
import { Keeper } from 'tabkeeper'
import { offerReload } from '../common/reload.ts'

const PART = 200_000
const bar = document.querySelector('progress')!
const button = document.querySelector('button')!
const say = (text: string) => {
  document.getElementById('status')!.textContent = text
}

function report(problem: { message: string }) {
  say(problem.message)
  offerReload(problem)
}

const keeper = await Keeper.open({ ensemble: 'spread-job', onNotice: report }).catch((error) => {
  report(error)
  throw error
})
const queue = keeper.queue('primes')
const job = keeper.cell<string[]>('job')

const own = await queue.worker({
  count(from: number, { worker }) {
    let primes = 0
    for (let n = Math.max(from, 2); n < from + PART; n++) {
      let divisor = 2
      while (divisor * divisor <= n && n % divisor !== 0) divisor++
      if (divisor * divisor > n) primes++
    }
    // A task may run in two tabs, but has one result. So the result names the worker that counts.
    return { found: primes, worker }
  },
})
say('Open this page in more tabs, and count.')
button.disabled = false
button.addEventListener('click', async () => {
  button.disabled = true
  const parts = Array.from({ length: 40 }, (_, i) => ({ name: 'count', input: i * PART }))
  const tasks = await queue.addAll(parts)
  await job.set(tasks.map(({ id }) => id))
})

// Every tab shows the progress, also if the tab that began the job has closed.
for await (const now of job.watch()) {
  const ids = now?.value ?? []
  let done = 0
  let mine = 0
  let primes = 0
  const show = ({ found, worker }: { found: number; worker: string }) => {
    primes += found
    if (worker === own.id) mine++
    bar.value = ++done / ids.length
    say(`${done} of ${ids.length} parts, ${mine} by this tab: ${primes.toLocaleString()} primes`)
    button.disabled = done < ids.length
  }
  const gone = () => say('The last job ended a while ago.')
  for (const id of ids) queue.handle('count', id).result().then(show, gone)
}
