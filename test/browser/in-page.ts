import type { Keeper, KeeperOpenOptions } from '../../src/index.ts'
import { expect, type Page } from './fixtures.ts'

declare global {
  interface Window {
    tabkeeper: typeof import('../../src/index.ts')
    keeper: Keeper
    notices: string[]
    acked: number[]
    seen: string[]
    gone: Promise<void>
    kept: unknown
  }
}

export const open = (
  page: Page,
  ensemble: string,
  options: Partial<Omit<KeeperOpenOptions, 'ensemble'>> = {},
): Promise<number> =>
  page.evaluate(
    async ([name, rest]) => {
      window.notices = []
      // The page imports the library dynamically, which may end after its `load` event.
      while (!window.tabkeeper) await new Promise((resolve) => setTimeout(resolve, 10))
      const began = performance.now()
      window.keeper = await window.tabkeeper.Keeper.open({
        ensemble: name,
        ...rest,
        onNotice: ({ code, message }) => window.notices.push(`${code}: ${message}`),
      })
      return performance.now() - began
    },
    [ensemble, options] as const,
  )

/**
 * With these options a session outlasts a test's time limit. If it ends nevertheless, a crash or a
 * goodbye was detected, however slow the machine is.
 */
export const LONG_SESSION = { sessionTimeout: 600_000 } as const

export const inspect = (page: Page) =>
  page.evaluate(async () => {
    const { role, leader, replica, voters, links, zxid, tree, incarnation, sessions } = await window.keeper.inspect()
    return { role, leader, replica, voters, links, zxid, digest: tree.digest, incarnation, sessions }
  })

export const inspectAll = (pages: readonly Page[]) => Promise.all(pages.map(inspect))

/**
 * Waits until all pages have this number of voters and the same leader. Gives the index of the page
 * that leads.
 */
export async function settled(pages: readonly Page[], voters = pages.length): Promise<number> {
  await expect
    .poll(
      async () => {
        const all = await inspectAll(pages)
        const leaders = new Set(all.map(({ leader }) => leader))
        return { leaders: leaders.size, led: !leaders.has(null), voters: all.map((one) => one.voters.length) }
      },
      { intervals: [50] },
    )
    .toEqual({ leaders: 1, led: true, voters: pages.map(() => voters) })
  const all = await inspectAll(pages)
  return all.findIndex(({ role }) => role === 'leading')
}

export const childrenOf = (page: Page, path: string) =>
  page.evaluate(async (at) => {
    await window.keeper.sync(at)
    return (await window.keeper.getChildren(at)).children
  }, path)

/** Sets a watch on an existing node, and returns a function that waits for its deletion. */
export async function whenGone(page: Page, path: string): Promise<() => Promise<void>> {
  await page.evaluate(async (at) => {
    await window.keeper.sync(at)
    await new Promise<void>((armed, reject) => {
      window.gone = new Promise((resolve) => {
        window.keeper.exists(at, { watch: () => resolve() }).then((stat) => {
          if (stat === null) reject(new Error(`${at} is not there`))
          else armed()
        }, reject)
      })
    })
  }, path)
  return () => page.evaluate(() => window.gone)
}
