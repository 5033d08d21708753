// What distinguishes the two tools that use this folder: the photo converter and the OCR tool.
import { createContext, useContext } from 'react'
import type { GuestResult } from 'tabkeeper'

export interface Tool {
  /** The name of the tool's group of devices, and of its queue. */
  readonly name: string
  /** The address of the signaling server. */
  readonly signaling: string
  /** The name of the task that volunteers may run. */
  readonly task: string
  readonly startWorker: () => Worker
  readonly slots: number | 'cores'
  /** Returns whether a volunteer's result is acceptable. A volunteer can send anything. */
  readonly check: (sent: GuestResult) => boolean | Promise<boolean>
  readonly words: Words
}

export interface Words {
  /** What the user adds, such as "documents". */
  readonly files: string
  /** What one task works on, such as "page". */
  readonly item: string
  /** The forms of the verb, such as "convert", "converting" and "converted". */
  readonly verb: string
  readonly doing: string
  readonly done: string
  /** The label of the checkbox that starts this device's worker. */
  readonly toggle: string
}

export const ToolContext = createContext<Tool | null>(null)

export const useTool = (): Tool => useContext(ToolContext)!
