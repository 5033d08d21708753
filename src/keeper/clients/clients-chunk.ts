import { AwakeClock } from '../awake-clock.ts'
import type { Backend } from '../backend.ts'
import { setUpClientSignaling } from '../joining/page-signaling.ts'
import { clientFilesChunk } from '../lazy.ts'
import type { CheckedOptions } from '../options.ts'
import { ProxyClient } from './proxy-client.ts'
import { ThinClient } from './thin-client.ts'

// The lazy chunk of pages without a replica.

/** Starts the backend of a thin client or a proxy client. `warn` reports why it cannot connect. */
export async function startClient(options: CheckedOptions, warn: (message: string) => void): Promise<Backend> {
  const { ensemble, server } = options
  if (server !== undefined) return new ProxyClient(ensemble, server, warn)
  const { filesOfThinClient } = await clientFilesChunk()
  const clock = new AwakeClock()
  return new ThinClient(options, await setUpClientSignaling(options, warn), { clock, files: filesOfThinClient(clock) })
}
