// One settings object for all tabs. It is kept when all of them are closed.
import { Keeper } from 'tabkeeper'
import { offerReload } from '../common/reload.ts'

const defaults = { title: 'Shared settings', accent: '#0072b2', size: '18' }
type Settings = typeof defaults

const say = (text: string) => {
  document.getElementById('status')!.textContent = text
}
const fields = [...document.querySelectorAll('input')]
let shown = defaults

function show(settings: Settings) {
  shown = settings
  document.querySelector('h1')!.textContent = settings.title
  document.documentElement.style.setProperty('--accent', settings.accent)
  document.documentElement.style.fontSize = `${settings.size}px`
  for (const field of fields) {
    // Do not change the field in which the visitor types.
    if (field !== document.activeElement) field.value = settings[field.name as keyof Settings]
  }
}
show(defaults)

function report(problem: { message: string }) {
  say(problem.message)
  offerReload(problem)
}

const keeper = await Keeper.open({ ensemble: 'shared-settings', onNotice: report }).catch((error) => {
  report(error)
  throw error
})
const settings = keeper.cell<Settings>('settings')
document.querySelector('fieldset')!.disabled = false
say('Open this page in another tab, and change something.')

for (const field of fields) {
  field.addEventListener('blur', () => show(shown))
  field.addEventListener('input', () => {
    show({ ...shown, [field.name]: field.value })
    // Change only this field, because another tab may change another one at the same time.
    const change = settings.update((now = defaults) => ({ ...now, [field.name]: field.value }))
    change.catch((error) => say(`Not saved: ${error.message}`))
  })
}
for await (const now of settings.watch()) show({ ...defaults, ...now?.value })
