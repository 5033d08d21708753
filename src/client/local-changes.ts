import { swallow } from '../base/debug.ts'
import { decodeReply } from '../jute/protocol.ts'
import type { Clock } from './clock.ts'
import { type AskOffline, ZXID_PROBE } from './offline-reads.ts'
import type { Sessions } from './sessions.ts'

/** The polling interval, in milliseconds. */
const POLL_EVERY = 1000

/**
 * Polls the local tree while there is no connection, and tells the client when it has advanced. A
 * replica can catch up during a moment of network that is too short for its client to connect, and
 * another tab's log can grow. `onData` is called while there has been data, but no connection, for
 * a whole interval.
 */
export function followLocalChanges(sessions: Sessions, ask: AskOffline, clock: Clock, onData?: () => void): void {
  /** The zxid up to which the watches know the tree, or 0 before the first answer. */
  let known = 0
  let cancel = (): void => undefined
  const isAway = (): boolean => sessions.state === 'connecting' || sessions.state === 'suspended'
  const poll = async (): Promise<void> => {
    const [reply] = await ask([ZXID_PROBE]).catch(swallow([]))
    if (!isAway()) return
    const zxid = reply ? decodeReply(reply).header.zxid : 0
    if (known > 0 && zxid > known) sessions.client.localDataChanged()
    if (known > 0) onData?.()
    known = Math.max(known, zxid)
    schedule()
  }
  const schedule = (): void => {
    cancel()
    if (isAway()) cancel = clock.after(POLL_EVERY, () => void poll())
  }
  sessions.onState(({ state }) => {
    if (state === 'suspended') known = sessions.client.lastZxid || known
    schedule()
  })
  void poll()
}
