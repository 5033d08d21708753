// A text in which all open tabs write. It is stored, and so it is there the next time.
import { Keeper } from 'tabkeeper'
import * as Y from 'yjs'
import { offerReload } from '../common/reload.ts'
import { shareText } from './share-text.ts'

const area = document.querySelector('textarea')!
const keeper = await Keeper.open({ ensemble: 'shared-text', onNotice: offerReload }).catch((error) => {
  offerReload(error)
  throw error
})
const doc = new Y.Doc()
const text = doc.getText('text')

text.observe((event, { local }) => {
  if (local) return
  let { selectionStart: start, selectionEnd: end } = area
  let at = 0
  for (const { retain = 0, insert = '', delete: cut = 0 } of event.delta) {
    at += retain
    // The cursor stays where it was between the letters.
    const added = String(insert).length
    const moved = (place: number) => (place <= at ? place : Math.max(at, place - cut) + added)
    ;[start, end] = [moved(start), moved(end)]
    at += added
  }
  area.value = text.toString()
  area.setSelectionRange(start, end)
})

/** An emoji has two UTF-16 units, and a change must not begin or end between them. */
const isSecondHalf = (unit = '') => /[\udc00-\udfff]/.test(unit)

function takeInput(): void {
  const [before, now] = [text.toString(), area.value]
  let begin = 0
  while (begin < before.length && before[begin] === now[begin]) begin++
  if (isSecondHalf(before[begin])) begin--
  let same = 0
  while (same < Math.min(before.length, now.length) - begin && before.at(-1 - same) === now.at(-1 - same)) same++
  if (same > 0 && isSecondHalf(before.at(-same))) same--
  doc.transact(() => {
    text.delete(begin, before.length - same - begin)
    text.insert(begin, now.slice(begin, now.length - same))
  })
}
area.addEventListener('input', takeInput)
area.addEventListener('compositionend', takeInput)

// Setting the value would end the word that an input method is composing.
let composed: Promise<unknown> = Promise.resolve()
area.addEventListener('compositionstart', () => {
  composed = new Promise((resolve) => area.addEventListener('compositionend', resolve, { once: true }))
})

shareText(keeper, '/text', doc, {
  onLoaded: () => area.removeAttribute('disabled'),
  untilIdle: async () => void (await composed),
}).catch((error) => {
  area.readOnly = true
  document.querySelector('label')!.textContent = `The text is not saved any more: ${error.message}`
})
