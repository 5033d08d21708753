// Opens the user's group of devices and shows a tool in it. A volunteer's page only works.
import { type ComponentType, StrictMode, useEffect } from 'react'
import { createRoot } from 'react-dom/client'
import { Keeper, KeeperError } from 'tabkeeper'
import { KeeperProvider, useKeeperState, useWorkFor } from 'tabkeeper/react'
import { Action } from './action.tsx'
import { deviceName } from './devices.tsx'
import { useFitness } from './fitness.ts'
import { RecoveryFailure, RecoveryOffer, recover, takeRecoveryRequest } from './recovery.tsx'
import { offerReload, reloadOnPastedLink } from './reload.ts'
import { count, NOTICES } from './status.ts'
import { type Tool, ToolContext, useTool } from './tool.ts'

type Content = ComponentType<{ keeper: Keeper }>

function Member({ Content }: { Content: Content }) {
  const { words } = useTool()
  const { keeper, state, notice, error } = useKeeperState()
  useEffect(() => offerReload(error ?? notice), [error, notice])
  useEffect(() => (error || state === 'closed' ? reloadOnPastedLink() : undefined), [error, state])
  if (notice?.code === 'UpdateNeeded') return <p className="card">Reload this page to see your {words.files}.</p>
  const ensemble = error instanceof KeeperError && error.code === 'WrongSecret' && error.ensemble
  if (ensemble)
    return (
      <div className="card">
        <p>This device was removed. Open a new link to join again.</p>
        <Action run={() => Keeper.forget({ ensemble, force: true }).then(() => location.reload())}>
          Delete its {words.files} and start over
        </Action>
      </div>
    )
  return (
    <>
      <p role="alert">{(notice && NOTICES[notice.code]) ?? error?.message}</p>
      <RecoveryOffer />
      {keeper ? <Content keeper={keeper} /> : !error && <p>Connecting…</p>}
    </>
  )
}

function Volunteer() {
  const { startWorker, slots, words } = useTool()
  const options = { slots, device: deviceName, keepAwake: true }
  const { isFit, problem } = useFitness()
  const { connected, done, ended, notice, error } = useWorkFor(isFit ? location.href : null, startWorker, options)
  useEffect(() => offerReload(error ?? notice), [error, notice])
  useEffect(reloadOnPastedLink, [])
  if (problem) return <p role="alert">{problem}</p>
  return (
    <div className="card">
      <p role="status">
        You have {words.done} {count(done, words.item)}.{' '}
        {ended ? 'Your link has ended. Thank you!' : 'Keep this page open to help.'}
      </p>
      <p role="alert">
        {error?.message ??
          (notice && !connected && !ended && 'Waiting for the device that invited you. Is its page still open?')}
      </p>
    </div>
  )
}

/** Renders the page. Members see `Content`. */
export function showTool(tool: Tool, Content: Content): void {
  const root = createRoot(document.getElementById('root')!)
  if (takeRecoveryRequest(tool)) {
    root.render(<p className="card">Looking for your other devices once more, then continuing without them…</p>)
    recover(tool).then(
      () => location.reload(),
      (error) => root.render(<RecoveryFailure error={error} />),
    )
    return
  }
  root.render(
    <StrictMode>
      <ToolContext value={tool}>
        {location.search === '?volunteer' ? (
          <Volunteer />
        ) : (
          <KeeperProvider
            group={tool.name}
            signaling={[tool.signaling]}
            device={deviceName}
            onInvitation={() => confirm(`Open the ${tool.words.files} of this link instead of yours?`)}
          >
            <Member Content={Content} />
          </KeeperProvider>
        )}
      </ToolContext>
    </StrictMode>,
  )
}
