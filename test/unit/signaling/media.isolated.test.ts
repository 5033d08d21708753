import { webcrypto } from 'node:crypto'
import { afterEach, expect, test, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { SealedSignaling } from '../../../src/signaling/sealed-signaling.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { SeveralSignalings } from '../../../src/signaling/several.ts'
import type { Envelope, Signal } from '../../../src/signaling/signal.ts'
import type { Signaling } from '../../../src/signaling/signaling.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const [ann, bob] = [1, 2] as [ReplicaId, ReplicaId]

afterEach(() => vi.unstubAllGlobals())

/** Collects the errors that a page's console would show as uncaught. */
function uncaughtErrors(): unknown[] {
  const uncaught: unknown[] = []
  vi.stubGlobal('queueMicrotask', (act: () => void) =>
    Promise.resolve()
      .then(act)
      .catch((error: Error) => uncaught.push(error.message)),
  )
  return uncaught
}

test('a listener or a medium that throws once loses one signal, and no more', async () => {
  const uncaught = uncaughtErrors()
  const subtle = webcrypto.subtle as unknown as SubtleCrypto
  const key = (await deriveSecretKeys(new Uint8Array(16), 'e', subtle)).signals
  const parts = { key, subtle, random: (into: Uint8Array<ArrayBuffer>) => crypto.getRandomValues(into) }
  const listeners: ((signal: Envelope) => void)[] = []
  let broken = false
  const medium = (): Signaling => ({
    join: async (_, onSignal) => void listeners.push(onSignal),
    send: (signal) => {
      if (broken) throw new Error('not now')
      for (const hear of listeners) hear(signal)
    },
    leave: () => undefined,
  })
  const [a, b] = [medium(), medium()].map((one) => new SealedSignaling(one, parts, () => undefined))
  const heard: string[] = []
  await a?.join('t', () => undefined, ann)
  await b?.join(
    't',
    ({ kind }) => {
      heard.push(kind)
      if (heard.length === 1) throw new Error('an application that does not expect this notice')
    },
    bob,
  )
  const say = async (kind: 'announce' | 'seek'): Promise<void> => {
    const before = heard.length + uncaught.length
    a?.send({ kind, ensemble, from: ann, incarnation: 1 } as Signal)
    await expect.poll(() => heard.length + uncaught.length).toBeGreaterThan(before)
  }
  await say('announce')
  await say('seek')
  broken = true
  await say('announce')
  broken = false
  await say('seek')
  expect(heard).toEqual(['announce', 'seek', 'seek'])
  expect(uncaught).toEqual(['an application that does not expect this notice', 'not now'])
})

/**
 * Two media as one. The first is ready at once, the second when `ready` is called. `done`: the
 * calls of the second one.
 */
function quickAndSlow() {
  let ready = (): void => {}
  const later = new Promise<void>((resolve) => {
    ready = resolve
  })
  const done: string[] = []
  const quick: Signaling = { join: async () => undefined, send: () => undefined, leave: () => undefined }
  const slow: Signaling = {
    join: () => later,
    send: () => void done.push('send'),
    leave: () => void done.push('leave'),
  }
  return { several: new SeveralSignalings([quick, slow]), ready: () => ready(), done }
}

test('a medium that is not ready does not delay the others, and calls `onreach` when it is', async () => {
  const { several, ready } = quickAndSlow()
  let reached = 0
  several.onreach = () => {
    reached += 1
  }
  await several.join('t', () => undefined, ann)
  expect(reached).toBe(0)
  ready()
  await new Promise((resolve) => setTimeout(resolve))
  expect(reached).toBe(1)
})

test('a medium sends only after joining, and is left immediately if it joins too late', async () => {
  const { several, ready, done } = quickAndSlow()
  const say = () => several.send({ kind: 'announce', ensemble, from: ann, incarnation: 1 })
  await several.join('t', () => undefined, ann)
  say()
  expect(done).toEqual([])
  several.leave()
  done.splice(0)
  ready()
  await new Promise((resolve) => setTimeout(resolve))
  expect(done.splice(0)).toEqual(['leave'])
  await several.join('t', () => undefined, ann)
  say()
  expect(done).toEqual(['send'])
})

test("an application's medium that throws stops neither the other media nor leaving", async () => {
  const uncaught = uncaughtErrors()
  const done: string[] = []
  const broken: Signaling = {
    join: async () => undefined,
    send: () => {
      throw new Error('still connecting')
    },
    leave: () => {
      throw new Error('not joined')
    },
  }
  const sound: Signaling = {
    join: async () => undefined,
    send: () => void done.push('send'),
    leave: () => void done.push('leave'),
  }
  const several = new SeveralSignalings([broken, sound])
  await several.join('t', () => undefined, ann)
  several.send({ kind: 'announce', ensemble, from: ann, incarnation: 1 })
  several.leave()
  await new Promise((resolve) => setTimeout(resolve))
  expect(done).toEqual(['send', 'leave'])
  expect(uncaught).toEqual(['still connecting', 'not joined'])
})
