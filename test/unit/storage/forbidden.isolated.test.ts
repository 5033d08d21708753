import { expect, it } from 'vitest'
import { browser } from './browser.ts'

const denied = (): DOMException => new DOMException('The request was denied.', 'SecurityError')
const said = { code: 'StorageFailed', message: expect.stringMatching(/forbids the page to store anything.*allow them/) }

it('a page whose browser forbids locks is told what is forbidden, and what helps', async () => {
  const { claim, locks } = browser()
  locks.request = () => Promise.reject(denied())
  await expect(claim()).rejects.toMatchObject(said)
})

it('a page gets the same explanation if databases are forbidden, synchronously or by an event', async () => {
  const { claim, databases } = browser()
  const { open } = databases
  databases.open = () => {
    throw denied()
  }
  await expect(claim()).rejects.toMatchObject(said)
  databases.open = (...of) => {
    const request = open.apply(databases, of)
    request.addEventListener('success', (event) => {
      event.stopImmediatePropagation()
      Object.defineProperty(request, 'error', { value: denied() })
      request.onerror?.(event)
    })
    return request
  }
  await expect(claim()).rejects.toMatchObject(said)
})
