import { AwakeClock } from '../awake-clock.ts'
import type { Backend } from '../backend.ts'
import { setUpClientSignaling } from '../joining/page-signaling.ts'
import { loadChunk } from '../lazy.ts'
import type { CheckedOptions } from '../options.ts'
import { ProxyClient } from './proxy-client.ts'
import { ThinClient } from './thin-client.ts'

// A page without a replica loads this; a page with one never does.

/** `warn`: see `failed` of `setUpClientSignaling`. */
export async function startClient(options: CheckedOptions, warn: (message: string) => void): Promise<Backend> {
  const { ensemble, server } = options
  if (server !== undefined) return new ProxyClient(ensemble, server, warn)
  const { filesOfThinClient } = await loadChunk('files', import('./client-files-chunk.ts'))
  const clock = new AwakeClock()
  return new ThinClient(options, await setUpClientSignaling(options, warn), { clock, files: filesOfThinClient(clock) })
}
