import { expect, onTestFinished, test } from 'vitest'
import { TestEnsemble } from '../../../src/testing/index.ts'

test('each term has a higher epoch, also among candidates that one page enters together', async () => {
  const keeper = await new TestEnsemble().open()
  onTestFinished(() => keeper.close())
  const epochs = await Promise.all([1, 2, 3, 4].map(() => keeper.election('chair').lead(({ epoch }) => epoch)))
  expect(epochs).toEqual([...new Set(epochs)].sort((a, b) => a - b))
})
