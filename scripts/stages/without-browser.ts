// Lets `npm test` run the other stages on a machine that has no browser.
import type { Stage } from './table.ts'

export interface Plan {
  readonly stages: readonly Stage[]
  /** Names the skipped tests, and says how to get a browser. Absent if none is skipped. */
  readonly notice?: string
}

/** Leaves out the browser tests if no browser is installed. A wrong `CHROMIUM_PATH` still throws. */
export async function skipWithoutBrowser(stages: readonly Stage[]): Promise<Plan> {
  const inBrowser = stages.filter(({ runner }) => runner === 'playwright')
  if (inBrowser.length === 0) return { stages }
  // This module loads Playwright, which other runs do not need.
  const { chromiumIfAny, NO_CHROMIUM } = await import('../../test/browser/chromium.ts')
  if ((await chromiumIfAny()) !== null) return { stages }
  const lines = inBrowser.map(
    ({ name, command }) =>
      `SKIPPED ${name}: its browser tests in ${command.filter((word) => word.endsWith('.spec.ts')).join(', ')}`,
  )
  return {
    stages: stages.filter((stage) => !inBrowser.includes(stage)),
    notice: [...lines, `        ${NO_CHROMIUM}`].join('\n'),
  }
}
