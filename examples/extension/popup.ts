// Adds downloads and lists them. The popup is an ordinary page, and runs no task itself.
import { Keeper, type TaskReport } from 'tabkeeper'
import { downloadsOf, ENSEMBLE } from './downloads.ts'

const field = document.querySelector('textarea')!
const button = document.querySelector('button')!
const status = document.querySelector('p')!
addEventListener('unhandledrejection', ({ reason }) => (status.textContent = reason.message))

const opening = Keeper.open({ ensemble: ENSEMBLE })
const downloads = downloadsOf(await opening)

async function add(): Promise<void> {
  const urls = field.value.match(/\S+/g) ?? []
  const wrong = urls.find((url) => !/^https?:/.test(url) || !URL.canParse(url))
  if (wrong !== undefined) throw new Error(`${wrong} is not a web address.`)
  // The first message sets the alarm, in case the popup is closed before the second.
  await chrome.runtime.sendMessage('wake')
  await Promise.all(urls.map((url) => downloads.add('download', url, { meta: url, retry: 3 })))
  field.value = ''
  await chrome.runtime.sendMessage('wake')
}

async function save(id: string, url: string): Promise<void> {
  const href = URL.createObjectURL(await downloads.handle('download', id).result())
  Object.assign(document.createElement('a'), { href, download: new URL(url).pathname.split('/').at(-1) }).click()
}

function rowOf({ id, meta, state, failure }: TaskReport): HTMLElement {
  const row = document.createElement('li')
  row.textContent = `${meta}: ${state === 'failed' ? failure?.message : state} `
  if (state === 'done')
    row.append(
      Object.assign(document.createElement('button'), { textContent: 'Save', onclick: () => save(id, `${meta}`) }),
    )
  return row
}

document.querySelector('form')!.addEventListener('submit', (event) => {
  event.preventDefault()
  button.disabled = true
  void add().finally(() => (button.disabled = false))
})
button.disabled = false

for await (const tasks of downloads.watchTasks({ order: 'added', limit: 500 })) {
  status.textContent = `${tasks.filter(({ state }) => state === 'done').length} of ${tasks.length} done`
  document.querySelector('ol')!.replaceChildren(...tasks.map(rowOf))
}
