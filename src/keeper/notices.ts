import type { ZnodeClient } from '../client/api.ts'
import type { KeeperEvents } from './api.ts'
import { backgroundChunk } from './lazy.ts'

type Notice = KeeperEvents['notice']

const KEPT = 50

/** `at`: milliseconds since 1970. */
export type TimedNotice = Notice & { readonly at: number }

/** Notices that say why a page waits for its session. */
const WAITS: readonly Notice['code'][] = ['NoQuorum', 'Starting', 'FounderNeeded']
/** In milliseconds. */
const NAMED_WITHIN = 2000
const NAMES_REPLICA = /replicas? \d/i

/**
 * Passes on what a page is told, in order. Devices that have a name are called by it, and when the
 * page need not wait any longer, it is told so.
 */
export class Notices {
  /** Set as soon as there is a client: the names of devices are in the tree. */
  client: (() => ZnodeClient) | null = null
  /** The latest `KEPT` notices, the oldest first. */
  readonly told: TimedNotice[] = []
  readonly #ensemble: string
  readonly #tell: (notice: Notice) => void
  readonly #waits = new Set<Notice['code']>()
  /** Ends when the names in earlier notices have been looked up. */
  #naming: Promise<void> | null = null

  constructor(ensemble: string, tell: (notice: Notice) => void) {
    this.#ensemble = ensemble
    this.#tell = (notice) => {
      this.told.push({ ...notice, at: Date.now() })
      if (this.told.length > KEPT) this.told.shift()
      tell(notice)
    }
  }

  readonly say = (notice: Notice): void => {
    if (WAITS.includes(notice.code)) this.#waits.add(notice.code)
    const client = NAMES_REPLICA.test(notice.message) ? this.client : null
    if (client === null && this.#naming === null) return this.#tell(notice)
    const naming = Promise.all([client === null ? notice : withNames(notice, client()), this.#naming]).then(
      ([named]) => {
        if (this.#naming === naming) this.#naming = null
        this.#tell(named)
      },
    )
    this.#naming = naming
  }

  /** Says that the page still waits, unless an earlier notice has said more of it. */
  readonly late = (notice: Notice): void => {
    if (!this.#waits.has(notice.code)) this.say(notice)
  }

  /** The page has a session that works. */
  connected(): void {
    for (const ends of this.#waits)
      this.say({ code: 'Over', ends, message: `This page is connected to "${this.#ensemble}" now.` })
    this.#waits.clear()
  }
}

/** The notice is right without the names, too. */
const withNames = (notice: Notice, client: ZnodeClient): Promise<Notice> =>
  Promise.race([
    backgroundChunk()
      .then(({ nameDevices }) => nameDevices(notice, client))
      .catch(() => notice),
    new Promise<Notice>((resolve) => setTimeout(resolve, NAMED_WITHIN, notice)),
  ])
