import { newerData } from '../../base/version.ts'
import { withoutRepeats } from '../../base/without-repeats.ts'
import type { ClientOptions } from '../../client/options.ts'
import type { TabListener } from '../backend.ts'
import { ClientBackend } from './client-backend.ts'
import { claimTree } from './tree-name.ts'
import { VersionGate } from './version-gate.ts'

/** The base class of the backends for the option `server`: ZooKeeper servers or gateways. */
export abstract class ServerBackend extends ClientBackend {
  readonly clientOptions: Partial<ClientOptions>
  readonly claimTree = claimTree
  /** The gate of the current session. */
  #gate: VersionGate | null = null

  constructor(clock: ClientBackend['clock'], notice: TabListener['notice']) {
    super(clock)
    const outdated = (version: number): void => notice({ code: 'UpdateNeeded', message: newerData(version).message })
    this.clientOptions = {
      onOlderServer: withoutRepeats((message) => notice({ code: 'Incompatible', message })),
      gate: (client, send) => {
        this.#gate = new VersionGate({ client, send, outdated, isOnZooKeeper: this.#gate?.isOnZooKeeper ?? false })
        return this.#gate
      },
    }
  }

  /** Waits for the check of the version, so that `Keeper.open` rejects if it is outdated. */
  override async holdSession(): Promise<void> {
    await this.#gate?.checked
  }
}
