// Each tab is a member of the board. Tabs with the same person's id are shown as one person.
import { useMembers, useMembership } from 'tabkeeper/react'
import { read, useStored, write } from './stored.ts'

const KEY = 'board-example:me'

export interface Person {
  /** This example has one id for each browser. With accounts, use the account's id. */
  readonly id: string
  readonly name: string
}

/** What a tab announces. `editing` is the card whose lock it holds. */
export interface Presence extends Person {
  readonly tab: string
  readonly editing: string | null
}

export const THIS_TAB = crypto.randomUUID()

const FIRST_VISIT: Person = { id: crypto.randomUUID(), name: '' }
try {
  write(KEY, read(KEY, FIRST_VISIT))
} catch {
  // The browser forbids storage, which the provider reports.
}

export const nameOf = ({ name }: Person): string => name.trim() || 'Somebody'

export function useMe(): readonly [me: Person, rename: (name: string) => void] {
  const me = useStored(KEY, FIRST_VISIT)
  return [me, (name) => write(KEY, { ...me, name })]
}

/** Announces this tab, and returns what all open tabs have announced. */
export function usePresence(me: Person, editing: string | null): Presence[] {
  useMembership('people', { ...me, tab: THIS_TAB, editing })
  return useMembers<Presence>('people').members.flatMap(({ data }) => data ?? [])
}

export function Avatar({ person }: { readonly person: Person }) {
  const hue = [...person.id].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0)
  return (
    <span className="avatar" style={{ background: `oklch(0.48 0.12 ${hue})` }} aria-hidden="true">
      {[...nameOf(person).toUpperCase()][0]}
    </span>
  )
}

interface Props {
  readonly me: Person
  readonly rename: (name: string) => void
  readonly tabs: readonly Presence[]
}

export function People({ me, rename, tabs }: Props) {
  const people = [...new Map(tabs.map((tab) => [tab.id, tab])).values()].sort(
    (a, b) => Number(b.id === me.id) - Number(a.id === me.id) || a.name.localeCompare(b.name),
  )
  return (
    <section className="panel">
      <h2>Here now</h2>
      <ul aria-label="People" className="people">
        {people.map((person) => {
          const count = tabs.filter(({ id }) => id === person.id).length
          const notes = [person.id === me.id && 'you', count > 1 && `${count} tabs`].filter(Boolean)
          return (
            <li key={person.id}>
              <Avatar person={person} />
              <b>{nameOf(person)}</b>
              <small>{notes.join(', ')}</small>
            </li>
          )
        })}
      </ul>
      <label>
        Your name
        <input value={me.name} maxLength={30} onChange={({ target }) => rename(target.value)} />
      </label>
    </section>
  )
}
