// A new card stays in localStorage until the board has it, so it survives an outage and a reload.
// Each card has its own key, because two tabs could overwrite each other's changes to one list.
import { useEffect, useState } from 'react'
import { type Keeper, KeeperError, toJson } from 'tabkeeper'
import type { Card } from './cards.tsx'
import { explain } from './problems.ts'
import { remove, useStoredBelow, write } from './stored.ts'

/** The pause after an error, in milliseconds. */
const RETRY_AFTER = 2000

export const unsentPrefix = ({ ensemble }: Keeper): string => `board-example:unsent:${ensemble}:`

/** This is idempotent, because a reply may be lost, and each tab of this browser sends the card. */
async function send(keeper: Keeper, id: string, card: Card): Promise<void> {
  await Promise.all(['/cards', '/received'].map((path) => keeper.create(path, null, { ifMissing: true })))
  try {
    await keeper.multi([
      // This receipt outlives the card, so a late retry does not bring a deleted card back.
      { op: 'create', path: `/received/${id}` },
      // The sequence number in a node's name keeps the cards in the order of their creation.
      { op: 'create', path: '/cards/card-', data: toJson(card), mode: 'persistentSequential' },
    ])
  } catch (error) {
    if (!(error instanceof KeeperError && error.code === 'NodeExists')) throw error
  }
}

/** Sends this browser's new cards in order. `add` throws if localStorage is full. */
export function useUnsent(keeper: Keeper) {
  const prefix = unsentPrefix(keeper)
  const unsent = useStoredBelow<Card>(prefix)
  const [problem, setProblem] = useState('')
  useEffect(() => {
    const [id, card] = unsent[0] ?? []
    if (!id || !card) return
    let isStopped = false
    const attempt = () =>
      send(keeper, id, card).then(
        () => {
          setProblem('')
          remove(prefix + id)
        },
        (error) => {
          setProblem(explain(error, ''))
          setTimeout(() => isStopped || attempt(), RETRY_AFTER)
        },
      )
    void attempt()
    return () => {
      isStopped = true
    }
  }, [keeper, prefix, unsent])
  const add = (card: Card) => write(`${prefix}${Date.now()}-${crypto.randomUUID()}`, card)
  return { unsent, problem, add }
}
