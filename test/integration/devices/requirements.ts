import { spawnSync } from 'node:child_process'
import { findChromium } from '../../browser/chromium.ts'

/** The programs that parts need, with their Debian packages. */
const TOOLS = {
  ip: ['iproute2', '-V'],
  nft: ['nftables', '--version'],
  python3: ['python3', '--version'],
  turnserver: ['coturn', '--version'],
  'firefox-esr': ['firefox-esr', '--version'],
} as const

export type Tool = keyof typeof TOOLS

/** A sentence for each missing program. This installs nothing. */
export async function missing(tools: ReadonlySet<Tool>): Promise<string[]> {
  const lacks: string[] = []
  if (process.platform !== 'linux') return ['Network namespaces are a thing of Linux.']
  if (process.getuid?.() !== 0) lacks.push('Only root may make network namespaces: run it as root.')
  for (const tool of tools) {
    const [pack, version] = TOOLS[tool]
    if (spawnSync(tool, [version], { stdio: 'ignore', timeout: 30_000 }).error !== undefined)
      lacks.push(`${tool} is missing (Debian: apt-get install ${pack}).`)
  }
  await findChromium().catch((error: Error) => lacks.push(error.message))
  return lacks
}
