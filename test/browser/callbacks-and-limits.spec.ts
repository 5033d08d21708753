import { expect, test } from './fixtures.ts'

test('a keeper closes when the browser forgets its ensemble, even if its onNotice throws', async ({
  tabs,
  complaints,
}) => {
  const [page] = await tabs(1)
  const state = await page?.evaluate(async () => {
    const onNotice = (): void => {
      throw new Error('a bug in onNotice')
    }
    const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'throws', onNotice })
    await window.tabkeeper.Keeper.forget({ ensemble: 'throws', force: true, signal: AbortSignal.timeout(60_000) })
    return keeper.state
  })
  expect(state).toBe('closed')
  expect(new Set(complaints.splice(0).map((one) => one.includes('a bug in onNotice')))).toEqual(new Set([true]))
})

test('a channel beyond the limit of 1000 reports an error, and the others keep working', async ({
  tabs,
  complaints,
}) => {
  const [page] = await tabs(1)
  const outcome = await page?.evaluate(async () => {
    const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'many-channels' })
    const first = Array.from({ length: 1000 }, (_, at) => keeper.channel(`room-${at}`))
    const extra = keeper.channel('extra')
    const error = await new Promise((resolve) =>
      extra.addEventListener('state', (event) => resolve(Object(event).error?.code)),
    )
    extra.close()
    const heard = new Promise((resolve) => first[0]?.addEventListener('message', ({ data }) => resolve(data)))
    keeper.channel('room-0').postMessage('hello')
    return [error, await heard]
  })
  expect(outcome).toEqual(['QuotaExceeded', 'hello'])
  expect(complaints.splice(0)).toEqual([expect.stringContaining('1000 channels')])
})
