// Yjs merges concurrent edits. One cell holds the whole document, which suits a short note. The
// example shared-text stores only the changes.
import type { Cell } from 'tabkeeper'
import * as Y from 'yjs'

export async function bindNote(note: HTMLTextAreaElement, cell: Cell<number[]>, onError: (error: Error) => void) {
  const doc = new Y.Doc()
  const text = doc.getText()
  const merge = (stored: number[]) => {
    const selection = [note.selectionStart, note.selectionEnd].map((at) =>
      Y.createRelativePositionFromTypeIndex(text, at, -1),
    )
    Y.applyUpdate(doc, Uint8Array.from(stored))
    if (note.value === text.toString()) return
    note.value = text.toString()
    const [from = 0, to = 0] = selection.map((at) => Y.createAbsolutePositionFromRelativePosition(at, doc)?.index)
    note.setSelectionRange(from, to)
  }

  note.addEventListener('input', () => {
    // An edit replaces what lies between the common beginning and the common end.
    const old = [...text.toString()]
    const now = [...note.value]
    let same = 0
    while (same < old.length && old[same] === now[same]) same++
    const at = old.splice(0, same).join('').length
    now.splice(0, same)
    for (; old.length > 0 && old.at(-1) === now.at(-1); now.pop()) old.pop()
    text.delete(at, old.join('').length)
    text.insert(at, now.join(''))
    // If the other browser writes first, `update` calls this function again.
    cell
      .update((stored) => {
        if (stored) merge(stored)
        return [...Y.encodeStateAsUpdate(doc)]
      })
      .catch(onError)
  })
  for await (const now of cell.watch()) if (now) merge(now.value)
}
