// Each visitor has a note of their own, and shares it with those who get the link.
import { Keeper } from 'tabkeeper'
import { offerReload, reloadOnPastedLink } from '../common/reload.ts'
import { bindNote } from './note.ts'

const note = document.querySelector('textarea')!
const link = document.querySelector('input')!
const say = (text: string) => {
  document.getElementById('status')!.textContent = text
}
function onNotice(notice: { message: string }) {
  say(notice.message)
  offerReload(notice)
}
const READY = 'What you write here, the other browser shows.'

try {
  const keeper = await Keeper.openGroup({
    name: 'note',
    // Put the address of your signaling server here: see the guide "Other browsers and devices".
    signaling: [`${location.origin.replace('http', 'ws')}/signal`],
    onInvitation: () =>
      (!note.disabled && note.value === '') || confirm('Open the note of this link instead of yours?'),
    onNotice,
  })
  link.value = await keeper.invitation({ page: location.href })
  link.addEventListener('focus', () => link.select())
  note.disabled = false
  say(READY)
  keeper.addEventListener('notice', ({ detail }) => {
    if (detail.code === 'Over') say(READY)
  })

  await bindNote(note, keeper.cell('note-updates'), (error) => say(`Not saved: ${error.message}`))
} catch (error) {
  say(String(error))
  offerReload(error)
  // If the note has opened, Tabkeeper follows a pasted link itself.
  if (note.disabled) reloadOnPastedLink()
}
