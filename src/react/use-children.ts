import { keepEqual } from '../stores/keep-equal.ts'
import { followNode, hasCode } from '../stores/reading.ts'
import type { Standing } from '../stores/source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useChildren}. */
export interface Children extends Standing {
  /** The sorted names (not paths) of the children. Empty if the node does not exist. */
  readonly children: readonly string[]
}

const NONE: Children = Object.freeze({ children: Object.freeze([]), isPending: true, error: null })

/**
 * Returns the names of the children of the node at `path`, and re-renders when they change. While
 * `path` is null, the hook stays pending.
 */
export function useChildren(path: string | null): Children {
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  return useFollowed(sharedSources, ['children'], path, NONE, async (keeper, parent, show, signal) => {
    let shown = NONE.children
    const read = async (): Promise<number> => {
      const { children, stat } = await keeper.getChildren(parent).catch((error: unknown) => {
        if (hasCode(error, 'NoNode')) return { children: [], stat: { pzxid: 0 } }
        throw error
      })
      // Keep the old array if the names are equal, to avoid a re-render.
      shown = keepEqual(shown, children)
      show({ children: shown, isPending: false })
      return stat.pzxid
    }
    // Calls `read` now and after each change that is newer than the zxid that it last returned.
    await followNode(keeper, parent, read, { ignore: 'NodeDataChanged', signal })
  })
}
