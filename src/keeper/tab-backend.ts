// Connects the module `tab` to the keeper: it gives a tab its lazily loaded parts, and runs the
// administrative calls on it.
import type { ReplicaId } from '../base/ids.ts'
import { hasWebRtc } from '../mesh/connection.ts'
import type { Started } from '../replica/service/service-api.ts'
import type { ReopeningTab } from '../tab/reopening-tab.ts'
import { Tab } from '../tab/tab.ts'
import type { WorkerHost } from '../tab/worker-host.ts'
import type { Backend, TabListener } from './backend.ts'
import { lazyWebRtc } from './joining/lazy-webrtc.ts'
import type { PageSignaling } from './joining/page-signaling.ts'
import { backgroundChunk, clientFilesChunk } from './lazy.ts'
import { startupChunk } from './lazy-startup.ts'
import type { CheckedOptions } from './options.ts'

/** Creates the tab for a worker whose replica has started. */
export function createTab(
  host: WorkerHost,
  started: Started,
  options: CheckedOptions,
  signaling: PageSignaling,
  listener: TabListener,
): Tab {
  const { clients, iceServers } = signaling
  const openConnection = lazyWebRtc(options.iceTransportPolicy === 'relay')
  return new Tab(host, {
    started,
    options,
    signaling,
    listener,
    openConnection: hasWebRtc() ? openConnection : null,
    loadFiles: startupChunk,
    loadThinClients: async () => {
      const { ThinClientServer } = await startupChunk()
      return new ThinClientServer(host, started, { ...clients, iceServers, openConnection }, clientFilesChunk)
    },
  })
}

/** Completes a page's replica to the backend of a keeper of the ensemble called `name`. */
export const tabBackend = (page: ReopeningTab, name: string): Backend =>
  Object.assign(page, {
    inspect: () =>
      page.lasting(async ({ started, replica, mesh, vote }) => {
        const { inspection } = await backgroundChunk()
        return inspection(name, started, await replica.inspect(), mesh.status(), vote)
      }),
    reconfig: (voters: readonly ReplicaId[]) =>
      page.once(async ({ replica }) => {
        const { checkVoters } = await backgroundChunk()
        checkVoters(voters)
        await replica.reconfig(voters)
      }),
    stepDown: () =>
      page.once(async ({ started, replica, mesh, state }) => {
        const { stepDown } = await backgroundChunk()
        await stepDown(state, (to) =>
          to === started.replica ? replica.stepDown('asked by its page') : mesh.tell({ kind: 'stepDown', to }),
        )
      }),
    ensembleToFork: () =>
      page.lasting(async (tab) => {
        const { noQuorum } = await backgroundChunk()
        await noQuorum(name, tab.started, tab.state, () => tab.failure)
        return tab.started.ensemble
      }),
    invitation: (role: 'member' | 'client') =>
      page.lasting(async (tab) => {
        if (role === 'member') await tab.expectMember()
        return (await backgroundChunk()).invitationOf(tab.signaling, tab.started.ensemble, role)
      }),
  })
