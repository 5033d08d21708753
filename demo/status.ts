import type { Inspection } from '../src/index.ts'

export type Home = 'page' | 'frame'

export type Ballot = Pick<Status, 'epoch' | 'stored' | 'committed'>

/** What a member says about itself. */
export interface Status {
  /** The index of its letter: 0 is A. */
  readonly name: number
  readonly home: Home
  readonly ensemble: string
  readonly replica: number
  readonly role: Inspection['role']
  readonly leader: number | null
  readonly epoch: number
  /** The zxids of the last log entry that is on its disk, and of the last committed one. */
  readonly stored: string
  readonly committed: string
  /** The state with which it entered its last election; missing if it has been in none. */
  readonly ballot?: Ballot | undefined
  readonly voters: readonly number[]
  /** True while the voters are being changed, so that a quorum of the old ones is needed too. */
  readonly joint: boolean
  readonly links: readonly number[]
}
