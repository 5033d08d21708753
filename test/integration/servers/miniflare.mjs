// Runs a Worker in workerd: `node miniflare.mjs PACKAGE_FOLDER OPTIONS_AS_JSON`. Miniflare's
// telemetry and its own fetches are off, and the Worker cannot fetch either.
import { createRequire } from 'node:module'
import { join } from 'node:path'

const { Miniflare, convertV4MiniflareOptions } = createRequire(join(process.argv[2], 'package.json'))('miniflare')
const options = convertV4MiniflareOptions({
  ...JSON.parse(process.argv[3]),
  host: '127.0.0.1',
  cf: false,
  telemetry: { enabled: false },
  outboundService: () => new Response(null, { status: 403 }),
})
console.log(`ready at ${await new Miniflare(options).ready}`)
