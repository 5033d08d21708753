import type { Plugin } from 'rolldown'

/** The lazy chunks that only pages load: the text of the replica's worker, and WebRTC. */
const PAGE_CHUNKS = /src[\\/](?:keeper[\\/]inline-worker|mesh[\\/]rtc-connection)\.ts$/

/**
 * Leaves out of `tabkeeper/service-worker` what only a page can use. An application's bundler would
 * otherwise follow the addresses of the workers' files, and fail on `import.meta` in a classic script.
 */
export const withoutPageCode: Plugin = {
  name: 'tabkeeper:without-page-code',
  load: {
    filter: { id: PAGE_CHUNKS },
    handler: () => 'export let inlineWorker, openRtcConnection, openRelayedConnection',
  },
  transform: {
    filter: { id: /src[\\/]keeper[\\/](?:worker-file|awake-clock)\.ts$/ },
    handler: (code) => ({
      code: code.replace(/new URL\('[./]+workers\/\w+\.js', import\.meta\.url\)/, "''"),
      map: null,
    }),
  },
}
