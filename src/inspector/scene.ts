import type { Inspection, Keeper, ReplicaId } from '../index.ts'
import { h, setText } from './dom.ts'
import { hasCode, inWords } from './words.ts'

/** The context that all views of an inspector share. */
export interface Scene {
  readonly keeper: Keeper
  readonly readOnly: boolean
  /** Returns the display name of a member. */
  readonly nameOf: (replica: ReplicaId) => string
  /** Reads the state of this page's replica. */
  readonly inspect: () => Promise<Inspection>
}

/** The content of one tab of the inspector. */
export interface View {
  readonly element: HTMLElement
  /** Starts or stops polling. A view is on only while it is visible. */
  turn(on: boolean): void
  /** Reads again now, because the data may be stale, after a reconnection for example. */
  refresh(): void
}

/** An error line: it shows the error of the last action, and is empty if that succeeded. */
export class Complaint {
  readonly element = h('p', { class: 'error', role: 'alert' })

  /** Runs `act`, and shows its error or clears the line. Never rejects. */
  async during(act: () => Promise<void>): Promise<void> {
    try {
      await act()
      setText(this.element, '')
    } catch (error) {
      // An aborted read is no longer needed, so it is not an error.
      if (!hasCode(error, 'Aborted')) setText(this.element, inWords(error))
    }
  }
}
