// The name in the address selects the board, so each tab keeps its own across a reload. Tabkeeper
// remembers each board's secret, and this file remembers which boards there are.
import { useEffect } from 'react'
import { read, useStored, write } from './stored.ts'

const KEY = 'board-example:boards'
const NAME = /^[\w-]{1,40}$/

/** The boards that this browser has opened, each as its name and its last known title. */
type Known = readonly (readonly [name: string, title: string])[]

const newName = () => crypto.randomUUID().slice(0, 8)

/** Returns the name in the address. If there is none, it puts a known or a new one there. */
export function chooseBoard(): string {
  const address = new URL(location.href)
  const given = address.searchParams.get('board') ?? ''
  const name = NAME.test(given) ? given : (read<Known>(KEY, []).at(-1)?.[0] ?? newName())
  address.searchParams.set('board', name)
  history.replaceState(history.state, '', address)
  return name
}

/** `title` is the current board's, or null while that is loading. */
export function Boards({ current, title }: { readonly current: string; readonly title: string | null }) {
  const known = useStored<Known>(KEY, [])
  useEffect(() => {
    if (title !== null) write(KEY, [...new Map(read<Known>(KEY, [])).set(current, title)])
  }, [current, title])

  return (
    <nav aria-label="Boards">
      {known.map(([name, label]) => (
        <a key={name} href={`?board=${name}`} aria-current={name === current ? 'page' : undefined}>
          {label}
        </a>
      ))}
      <button type="button" onClick={() => location.assign(`?board=${newName()}`)}>
        + New board
      </button>
    </nav>
  )
}
