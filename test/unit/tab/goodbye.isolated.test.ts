import { afterEach, expect, test, vi } from 'vitest'
import { PAGEHIDE_HOLD_MS } from '../../../src/base/closing-timeouts.ts'
import type { StateChange } from '../../../src/replica/api.ts'
import type { TabParts } from '../../../src/tab/parts.ts'
import { Tab } from '../../../src/tab/tab.ts'
import type { WorkerHost } from '../../../src/tab/worker-host.ts'

const PARENT = 7
const links = vi.hoisted(() => new Map<number, boolean>())

// These modules need a browser.
vi.mock('../../../src/tab/page/lifecycle.ts', () => ({ mayBeStopped: () => false, watchVisibility: () => undefined }))
vi.mock('../../../src/tab/page-locks.ts', () => ({ watchLock: () => undefined }))
vi.mock('../../../src/member/member.ts', () => ({
  Member: class {
    readonly mesh = { status: () => ({ transferred: links }) }
    leave(): void {}
  },
}))

afterEach(() => void vi.restoreAllMocks())

const UNHEARD = { servers: [false], hasSibling: false, isTransferred: true, heirElsewhere: null as number | null }

test.each<[string, Partial<typeof UNHEARD>, boolean]>([
  ['no signaling server is connected', {}, true],
  ['a signaling server passes on the end of its session', { servers: [false, true] }, false],
  ['a tab of its browser sees the end of its session', { hasSibling: true }, false],
  ['its worker cannot send while the page is busy', { isTransferred: false }, false],
  ['another browser needs its vote', { servers: [true], heirElsewhere: PARENT }, true],
])('whether a closing page gives its worker time for the goodbye if %s', (_, differences, blocks) => {
  const { servers, hasSibling, isTransferred, heirElsewhere } = { ...UNHEARD, ...differences }
  links.set(PARENT, isTransferred)
  const host = { replica: {}, leave: () => ({}) }
  const parts = {
    started: { ensemble: 'e', replica: 1, endedSessions: [] },
    options: {},
    signaling: { servers: { status: servers.map((open) => ({ open })) } },
  }
  const tab = new Tab(host as unknown as WorkerHost, parts as unknown as TabParts)
  tab.hasSibling = hasSibling
  tab.state.changed({ role: 'observing', serving: true, parent: PARENT, heirElsewhere } as StateChange)
  let now = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now++)
  tab.leave({ persisted: false })
  expect(now >= PAGEHIDE_HOLD_MS).toBe(blocks)
})
