import { expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { connectorOf } from '../../../src/keeper/session-renewal.ts'

test('a page that was left while connecting retries, but one whose storage is gone does not', async () => {
  const connect = async () => {
    throw new KeeperError('SessionExpired')
  }
  const codeFor = (failure: KeeperError | null) =>
    connectorOf({ connect, failure })().then(
      () => 'connected',
      ({ code }: KeeperError) => code,
    )
  expect(await codeFor(new KeeperError('Closed', 'The page was left.'))).toBe('ConnectionLoss')
  expect(await codeFor(new KeeperError('StorageFailed'))).toBe('SessionExpired')
})
