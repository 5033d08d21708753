import { AwakeClock } from '../awake-clock.ts'
import type { Backend } from '../backend.ts'
import { setUpClientSignaling } from '../joining/page-signaling.ts'
import { clientFilesChunk } from '../lazy.ts'
import type { CheckedOptions } from '../options.ts'
import type { TabListener } from '../tab/tab.ts'
import { ProxyClient } from './proxy-client.ts'
import { ThinClient } from './thin-client.ts'

// The lazy chunk of pages without a replica.

/** Starts the backend of a thin client or a proxy client. `notice` reports why it cannot connect. */
export async function startClient(options: CheckedOptions, notice: TabListener['notice']): Promise<Backend> {
  const { ensemble, server } = options
  if (server !== undefined)
    return new ProxyClient(ensemble, server, (message) => notice({ code: 'LinkFailed', message }))
  const { filesOfThinClient } = await clientFilesChunk()
  const clock = new AwakeClock()
  const signaling = await setUpClientSignaling(options, (code, message) => notice({ code, message }))
  return new ThinClient(options, signaling, { clock, files: filesOfThinClient(clock) })
}
