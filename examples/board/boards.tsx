// The name in the address selects the board, so each tab keeps its own across a reload. Tabkeeper
// remembers each board's secret, and this file remembers which boards there are.
import { useEffect } from 'react'
import { Keeper, KeeperError } from 'tabkeeper'
import { reloadOnPastedLink } from '../common/reload.ts'
import { namesBelow, read, remove, useStored, write } from './stored.ts'
import { unsentPrefix } from './unsent.ts'
import { useAction } from './use-action.ts'

const KEY = 'board-example:boards'
const LAST_USED = 'board-example:last-used'
const NAME = /^[\w-]{1,40}$/

/** The boards of this browser, each with its last known title, or null until it has opened. */
type Known = readonly (readonly [name: string, title: string | null])[]

const knownBoards = () => new Map(read<Known>(KEY, []))
const forget = (name: string) =>
  write(
    KEY,
    read<Known>(KEY, []).filter(([other]) => other !== name),
  )

function remember(name: string): string {
  try {
    if (!knownBoards().has(name)) write(KEY, [...knownBoards().set(name, null)])
  } catch {
    // The browser forbids storage, which the provider reports.
  }
  return name
}

const newBoard = () => remember(crypto.randomUUID().slice(0, 8))

/**
 * Returns the name in the address. If there is none, it puts a known or a new one there. Returns
 * null for somebody else's board without its invitation, for which `openGroup` would create another.
 */
export function chooseBoard(): string | null {
  const address = new URL(location.href)
  const given = address.searchParams.get('board') ?? ''
  const known = knownBoards()
  if (NAME.test(given)) return known.has(given) || address.hash.includes('tabkeeper=') ? remember(given) : null
  const last = read(LAST_USED, '')
  const name = known.has(last) ? last : ([...known.keys()].at(-1) ?? newBoard())
  address.searchParams.set('board', name)
  history.replaceState(history.state, '', address)
  return name
}

/** Keeps the board's entry up to date. `title` is null while it is loading. */
export function useRemembered(name: string, title: string | null, error: Error | null): void {
  const isBadLink = error instanceof KeeperError && ['BadArguments', 'WrongSecret'].includes(error.code)
  useEffect(() => {
    // A link that has never worked leaves no entry. After other errors, a reload needs the name.
    if (isBadLink && knownBoards().get(name) === null) forget(name)
    if (title === null) return
    write(KEY, [...knownBoards().set(name, title)])
    const markUsed = () => write(LAST_USED, name)
    markUsed()
    addEventListener('focus', markUsed)
    return () => removeEventListener('focus', markUsed)
  }, [name, title, isBadLink])
}

export function Boards({ current }: { readonly current: string | null }) {
  return (
    <nav aria-label="Boards">
      {useStored<Known>(KEY, []).map(([name, title]) => (
        <a key={name} href={`?board=${name}`} aria-current={name === current ? 'page' : undefined}>
          {title ?? 'Board'}
        </a>
      ))}
      <button type="button" onClick={() => location.assign(`?board=${newBoard()}`)}>
        + New board
      </button>
    </nav>
  )
}

export function UnknownBoard() {
  useEffect(reloadOnPastedLink, [])
  return (
    <>
      <Boards current={null} />
      <main>
        <h1>This board is not in this browser</h1>
        <p>
          Its address alone gives no access. Ask somebody who has the board to press “Invite” and send you that link.
        </p>
      </main>
    </>
  )
}

export function RemoveBoard({ keeper, name }: { readonly keeper: Keeper; readonly name: string }) {
  const { run, isRunning, error } = useAction()
  async function removeBoard() {
    if (!confirm('Remove this board from this browser? Cards that nobody else has are lost.')) return
    await Keeper.forget({ ensemble: keeper.ensemble, force: true })
    for (const id of namesBelow(unsentPrefix(keeper))) remove(unsentPrefix(keeper) + id)
    forget(name)
    location.replace(location.pathname)
  }
  return (
    <>
      <button
        type="button"
        className="danger"
        disabled={isRunning}
        onClick={() => run('The board was not removed.', removeBoard)}
      >
        Remove this board
      </button>
      <p role="alert">{error}</p>
    </>
  )
}
