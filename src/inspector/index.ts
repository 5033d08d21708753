// `tabkeeper/inspector`. What draws is loaded when an inspector is shown.
import { type Keeper, KeeperError, type ReplicaId } from '../index.ts'

/** The parts of the inspector. */
export type InspectorView = 'members' | 'queues' | 'nodes' | 'notices'

export interface InspectorOptions {
  /** What is shown first. Default `members`. */
  readonly view?: InspectorView
  /** Without buttons and fields that change anything. Default `false`. */
  readonly readOnly?: boolean
  /**
   * What people call a member, by the id of its replica. Undefined: by its device's name or, where
   * that has none, by its id.
   */
  readonly nameOf?: (replica: ReplicaId) => string | undefined
}

/** An inspector that is shown. */
export interface Inspector {
  /** Removes it from the page. The keeper stays open. Idempotent. */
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
  // An element of another window is no instance of this window's Element.
  if (element?.nodeType !== 1) throw refuse('element', 'must be an element of a page')
  if (typeof keeper?.inspect !== 'function') throw refuse('keeper', 'must be a keeper, as `Keeper.open` gives it')
  for (const [name, value] of Object.entries(options)) {
    const allows = OPTIONS[name as keyof InspectorOptions]
    if (allows === undefined) throw refuse(name, `is no option: there are ${Object.keys(OPTIONS).join(', ')}`)
    if (value !== undefined && !allows(value)) throw refuse(name, 'has a value that this option does not take')
  }
}

/**
 * Draws into an element what happens in the keeper's ensemble: its members, its queues with their
 * tasks, its nodes, and what this page was told. What is in the element already stays.
 *
 * It has a shadow root, so that neither its styles nor those of the page reach the other one. It
 * reads only what it shows, and nothing while it cannot be seen. Throws BadArguments.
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
