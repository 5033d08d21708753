// The entry point `tabkeeper/inspector`. The user interface is a lazy chunk, which is loaded when
// an inspector is first shown.
import { type Keeper, KeeperError, type ReplicaId } from '../index.ts'

/**
 * The tabs of the inspector.
 *
 * - `members`: who leads, who votes and who is away, and this page's `keeper.inspect()`. A page
 *   without a replica cannot list the members.
 * - `queues`: counts by state, the progress of jobs, and each task with its input or result, its
 *   log and its errors.
 * - `nodes`: the tree.
 * - `notices`: the page's latest notices, including earlier ones. While the inspector is open, it
 *   adds changes of the session's state and of the leader.
 */
export type InspectorView = 'members' | 'queues' | 'nodes' | 'notices'

/** The options of {@link showInspector}. */
export interface InspectorOptions {
  /**
   * The tab that is shown first.
   *
   * @defaultValue `'members'`
   */
  readonly view?: InspectorView
  /**
   * Hides the buttons and fields that change anything.
   *
   * @defaultValue false
   */
  readonly readOnly?: boolean
  /**
   * Returns the display name of a member, given the id of its replica. If this is omitted or
   * returns undefined, the inspector shows the name of the member's device, or else the id.
   */
  readonly nameOf?: (replica: ReplicaId) => string | undefined
}

/** A handle for an inspector in the page, as {@link showInspector} returns it. */
export interface Inspector {
  /** Removes the inspector from the page. The keeper stays open. Idempotent. */
  close(): void
}

const OPTIONS: Readonly<Record<keyof InspectorOptions, (value: unknown) => boolean>> = {
  view: (value) => ['members', 'queues', 'nodes', 'notices'].includes(value as string),
  readOnly: (value) => typeof value === 'boolean',
  nameOf: (value) => typeof value === 'function',
}

function refuse(path: string, why: string): KeeperError {
  return new KeeperError('BadArguments', `${path} ${why}`, { path })
}

function check(element: Element, keeper: Keeper, options: InspectorOptions): void {
  // `instanceof Element` would fail for an element of another window.
  if (element?.nodeType !== 1) throw refuse('element', 'must be an element of a page')
  if (typeof keeper?.inspect !== 'function') throw refuse('keeper', 'must be a keeper, as `Keeper.open` gives it')
  for (const [name, value] of Object.entries(options)) {
    const allows = OPTIONS[name as keyof InspectorOptions]
    if (allows === undefined) throw refuse(name, `is not an option: use ${Object.keys(OPTIONS).join(', ')}`)
    if (value !== undefined && !allows(value)) throw refuse(name, 'has a value that this option does not take')
  }
}

/**
 * Shows a live view of the keeper's ensemble: its members, its queues with their tasks, its nodes,
 * and the notices that this page has received.
 *
 * The inspector uses a shadow root, so its styles and those of the page do not affect each other.
 * It reads only the data that it shows, and nothing while it is not visible.
 *
 * It fills its element's width, and follows the page's `color-scheme`. Override its colours with
 * `--tabkeeper-ground`, `--tabkeeper-ink` and `--tabkeeper-accent`. It needs no exception from a
 * Content-Security-Policy or Trusted Types. Without a session, it warns that its data is stale. If
 * you replace the keeper, close the inspector and show a new one.
 *
 * A queue of up to 1,000 tasks is listed oldest first, and a larger one 25 tasks at a time, in no
 * particular order. A job's tasks are listed by their items, and the counts leave out the task that
 * stores the job itself. The arrow keys move between the views and through the tree, which shows
 * 100 children of a node at a time.
 *
 * Only for jobs does it read all task ids and the jobs' tasks: every five seconds, and when the
 * queue gets work or runs out of it. From the second read on, it pauses twenty times as long as one
 * took, but between 1 and 15 s.
 *
 * @param element - The element to which the inspector is appended. Its existing content remains.
 * @throws `KeeperError` with `BadArguments` for an invalid argument or an unknown option.
 */
export function showInspector(element: Element, keeper: Keeper, options: InspectorOptions = {}): Inspector {
  check(element, keeper, options)
  const host = element.ownerDocument.createElement('div')
  element.append(host)
  let isClosed = false
  let end = (): void => undefined
  import('./inspector-panel.ts').then(
    ({ drawPanel }) => {
      if (!isClosed) end = drawPanel(host, keeper, options)
    },
    (error: unknown) => {
      const why = 'The site may have been deployed again since this page was opened: reload the page.'
      host.textContent = `The code of the inspector could not be loaded (${error}). ${why}`
    },
  )
  return {
    close() {
      if (isClosed) return
      isClosed = true
      end()
      host.remove()
    },
  }
}
