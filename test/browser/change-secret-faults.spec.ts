import { HOSTS } from '../integration/servers/hosts.ts'
import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { test } from './servers.ts'

const [OLD, NEW] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array]
const STEPS = ['record', 'reserve', 'retire', 'read', 'fork', 'clean up'] as const
type Step = (typeof STEPS)[number]

/** Chromium's IndexedDB relies on its last reading of the free space for this many milliseconds. */
const QUOTA_CACHED_FOR = 31_000

/** Continues a paused change, and resolves with its error or with `changed`. */
type Resume = (timeout: number) => Promise<string>

/** Starts a change of the secret, and resolves when it is paused just before this step. */
const pauseBefore = (page: Page, step: Step): Promise<void> =>
  page.evaluate(
    ([at, secret]) =>
      new Promise<void>((paused) => {
        let held: (() => void)[] | null = []
        const perform = (isStep: boolean, act: () => void): void => {
          if (!isStep || held === null) return act()
          held.push(act)
          paused()
        }
        let hasForked = false
        window.WebSocket = class extends WebSocket {
          override send(data: string): void {
            const type = /"type":"(\w+)"/.exec(String(data))?.[1] ?? ''
            const steps = hasForked ? { retire: 'clean up' } : { founded: 'reserve', retire: 'retire', keep: 'read' }
            perform(Reflect.get(steps, type) === at, () => this.readyState === this.OPEN && super.send(data))
          }
        }
        window.Worker = class extends Worker {
          override postMessage(message: unknown, transfer?: object): void {
            hasForked = true
            perform(at === 'fork', () => super.postMessage(message, transfer))
          }
        }
        const abort = new AbortController()
        const outcome = new Promise<void>((start) => perform(at === 'record', start))
          .then(() => window.keeper.changeSecret({ secret, signal: abort.signal }))
          .then(() => 'changed')
          .catch(({ code, message }) => `${code}: ${message}`)
        window.kept = ((timeout) => {
          for (const act of held ?? []) act()
          held = null
          setTimeout(() => abort.abort(), timeout)
          return outcome
        }) satisfies Resume
      }),
    [step, NEW] as const,
  )

async function reload(page: Page): Promise<void> {
  await page.reload()
  await page.waitForFunction(() => window.tabkeeper)
}

/** Leaves the page no storage space, and returns the function that undoes that. */
async function fillQuota(page: Page): Promise<() => Promise<unknown>> {
  const session = await page.context().newCDPSession(page)
  const { origin } = new URL(page.url())
  await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1 })
  return () => session.send('Storage.overrideQuotaForOrigin', { origin })
}

const USE_OLD = 'The old secret is still valid'
const USE_NEW = 'Open (it )?with the new secret'

/** What the owner is told after each fault, for each of the STEPS. */
const TOLD = {
  'a reload': ['^$', USE_OLD, USE_NEW, USE_NEW, USE_NEW, USE_NEW],
  'a server that is away': [`^ConnectionLoss.*${USE_OLD}`, USE_OLD, USE_NEW, USE_NEW, '^changed', '^changed'],
  'a full quota': [
    ...[USE_OLD, USE_OLD, USE_NEW, USE_NEW].map((advice) => `^QuotaExceeded.*${advice}`),
    USE_NEW,
    '^changed',
  ],
}

for (const [fault, expected] of Object.entries(TOLD))
  test(`after ${fault} at each step of changeSecret, a message names a secret that opens`, {
    // The other faults wait for a timeout or for the browser's cache.
    tag: fault === 'a reload' ? [] : '@slow',
  }, async ({ browsers }) => {
    const server = HOSTS.leveldb()
    await server.start('--first-start')
    try {
      const signaling = [server.url]
      // Each step has a browser and an ensemble of its own, so that one fault hits all steps.
      const pages = await browsers(STEPS.length)
      const each = <T>(act: (page: Page, step: Step, at: number) => Promise<T>): Promise<T[]> =>
        Promise.all(STEPS.map((step, at) => act(pages[at] as Page, step, at)))
      const resume = (timeout: number) => each((page) => page.evaluate((ms) => (window.kept as Resume)(ms), timeout))
      await each(async (page, step) => {
        await open(page, step, { signaling, secret: OLD })
        await page.evaluate(async () => void (await window.keeper.create('/note')))
      })
      await each(pauseBefore)

      let told: string[]
      if (fault === 'a reload') {
        told = await each(async (page, step) => {
          await reload(page)
          const error = await open(page, step, { signaling, secret: OLD }).then(() => '', String)
          const notices = await page.evaluate(() => window.notices)
          return notices.findLast((one) => /^(ChangeUnfinished|SecretChanged)/.test(one)) ?? error
        })
      } else if (fault === 'a full quota') {
        const undo = await each(fillQuota)
        await new Promise((resolve) => setTimeout(resolve, QUOTA_CACHED_FOR))
        told = await resume(60_000)
        for (const free of undo) await free()
      } else {
        await server.kill()
        told = await resume(20_000)
        await server.start()
      }
      expect.soft(told).toEqual(expected.map((text) => expect.stringMatching(text)))

      await each(async (page, step, at) => {
        await reload(page)
        await open(page, step, { signaling, secret: told[at] === '' || told[at]?.includes(USE_OLD) ? OLD : NEW })
        expect(await page.evaluate(() => window.keeper.setData('/note', 'again'))).toMatchObject({ version: 1 })
      })
    } finally {
      await server.end()
    }
  })
