// Lets the user continue with this device's data when the group has permanently lost its quorum,
// for example with the store of the signaling server.
import { useEffect, useState } from 'react'
import { Keeper, KeeperError } from 'tabkeeper'
import { useKeeperState } from 'tabkeeper/react'
import { Action } from './action.tsx'
import { deviceName } from './devices.tsx'
import { type Tool, useTool } from './tool.ts'

/** Milliseconds without a quorum before the offer appears. An election takes less. */
const OFFER_AFTER = 7000

const WARNING =
  'This permanently separates this device from your others. They will need a new link, and what only they have will be missing here.'

const requestKey = ({ name }: Tool): string => `recover:${name}`

export function RecoveryOffer() {
  const tool = useTool()
  const { state, notice, error } = useKeeperState()
  const isWaiting = state !== 'connected' && state !== 'closed' && error === null
  // Later notices replace this one, although the quorum is still missing.
  const [lacksQuorum, setLacksQuorum] = useState(false)
  useEffect(() => {
    if (!isWaiting || notice?.code === 'NoQuorum') setLacksQuorum(isWaiting)
  }, [isWaiting, notice])
  const [isDue, setDue] = useState(false)
  useEffect(() => {
    if (!lacksQuorum) return setDue(false)
    const timer = setTimeout(setDue, OFFER_AFTER, true)
    return () => clearTimeout(timer)
  }, [lacksQuorum])
  // `recover` needs the only keeper in this browser, so a reload ends the provider's first.
  async function request() {
    if (!confirm(WARNING)) return
    sessionStorage.setItem(requestKey(tool), 'true')
    location.reload()
  }
  if (!isDue) return null
  return (
    <div className="card">
      <p>
        First check your network, and that the server is running: this page then continues by itself. If that does not
        help, you can keep the {tool.words.files} that are stored here.
      </p>
      <div className="buttons">
        <Action run={request}>Continue with this device’s data</Action>
      </div>
    </div>
  )
}

/** Returns true, once, if the user accepted the offer before this page was loaded. */
export function takeRecoveryRequest(tool: Tool): boolean {
  try {
    const isRequested = sessionStorage.getItem(requestKey(tool)) !== null
    sessionStorage.removeItem(requestKey(tool))
    return isRequested
  } catch {
    // The browser forbids storage, which the provider reports.
    return false
  }
}

/** Replaces the group with a new one that starts from this device's data. */
export async function recover({ name, signaling }: Tool): Promise<void> {
  const recovered = await Keeper.recover({ name, signaling: [signaling], device: deviceName, force: true })
  await recovered.close()
}

const REASONS: Readonly<Record<string, string>> = {
  StillRunning:
    'Nothing was changed: either the connection is back, or this page is open in another tab. Close that first.',
  NoNode: 'No data was found on this device. Open a new link from one of your other devices.',
}

export function RecoveryFailure({ error }: { error: unknown }) {
  return (
    <div className="card">
      <p role="alert">{(error instanceof KeeperError && REASONS[error.code]) || String(error)}</p>
      <div className="buttons">
        <Action run={async () => location.reload()}>Back</Action>
      </div>
    </div>
  )
}
