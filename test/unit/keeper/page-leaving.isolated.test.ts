import { afterEach, expect, test, vi } from 'vitest'
import { whileShown } from '../../../src/keeper/page/leaving.ts'

afterEach(() => vi.unstubAllGlobals())

/** `document`: without `onfreeze` it is one of WebKit. */
function pageWith(document: object) {
  const page = new EventTarget()
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page))
  vi.stubGlobal('document', document)
  return (type: 'pagehide' | 'pageshow', persisted = true) =>
    void page.dispatchEvent(Object.assign(new Event(type), { persisted }))
}

/** A start that ends only if the page is left, and the second time by itself. */
function starting() {
  const starts: string[] = []
  const start = (left: AbortSignal): Promise<string> => {
    const at = starts.push('began') - 1
    left.addEventListener('abort', () => {
      starts[at] = 'ended'
    })
    return at === 1
      ? Promise.resolve('started')
      : new Promise((_, reject) => left.addEventListener('abort', () => reject(new Error('left'))))
  }
  return { starts, start }
}

test('in WebKit, leaving a page ends its starting worker immediately, and showing it starts another', async () => {
  const happen = pageWith({})
  const { starts, start } = starting()
  const started = whileShown(start)
  happen('pagehide')
  expect(starts).toEqual(['ended'])
  await new Promise((resolve) => setTimeout(resolve))
  expect(starts).toEqual(['ended'])
  happen('pageshow')
  expect(await started).toBe('started')
  // From now on the tab itself ends its worker.
  happen('pagehide')
  expect(starts).toEqual(['ended', 'began'])
})

test.each([
  ['a page that the browser does not keep', {}, false],
  ['a page of Chromium, which drops it if others need its locks', { onfreeze: null }, true],
])('%s does not end a worker that is starting', (_, document, persisted) => {
  const happen = pageWith(document)
  const { starts, start } = starting()
  void whileShown(start)
  happen('pagehide', persisted)
  expect(starts).toEqual(['began'])
})

test('an error during startup is propagated', async () => {
  pageWith({})
  await expect(whileShown(() => Promise.reject(new Error('the disk is full')))).rejects.toThrow('the disk is full')
})
