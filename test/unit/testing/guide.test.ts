import { expect, test } from 'vitest'
import { guideExamples } from '../../integration/package/testing/check.ts'

const ENTRIES: Readonly<Record<string, () => Promise<object>>> = {
  tabkeeper: () => import('../../../src/index.ts'),
  'tabkeeper/react': () => import('../../../src/react/index.ts'),
  'tabkeeper/testing': () => import('../../../src/testing/index.ts'),
}

// `npm run test:package -- testing` runs them, and takes minutes.
test('the library has all that the examples of the testing guide import from it', async () => {
  const imports = [...guideExamples().values()].flatMap((code) => [
    ...code.matchAll(/^import \{ (.+) \} from '(tabkeeper[/\w]*)'$/gm),
  ])
  expect(imports.length).toBeGreaterThanOrEqual(6)
  for (const [line, names = '', entry = ''] of imports)
    expect(Object.keys((await ENTRIES[entry]?.()) ?? {}), line).toEqual(expect.arrayContaining(names.split(', ')))
})
