import { rolldown } from 'rolldown'
import { expect, test } from 'vitest'
import { slimDependencies } from '../../scripts/slim-dependencies.ts'
import * as whole from '../../src/task-model/values/value-text.ts'
import { fc } from '../fixtures/fast-check.ts'

async function importSlim(): Promise<typeof whole> {
  const bundle = await rolldown({ input: 'src/task-model/values/value-text.ts', plugins: [slimDependencies] })
  const { output } = await bundle.generate({ format: 'es' })
  await bundle.close()
  return import(/* @vite-ignore */ `data:text/javascript,${encodeURIComponent(output[0].code)}`)
}

/** The values that devalue refuses, and some that fast-check does not generate. */
const unusual = fc.constantFrom<unknown>(
  () => 1,
  Symbol('one'),
  Promise.resolve(),
  { [Symbol('key')]: 1 },
  new (class Point {
    x = 1
  })(),
  new RangeError('outer', { cause: new Map([[1n, /a/g]]) }),
)

const value = fc.anything({
  key: fc.oneof({ weight: 9, arbitrary: fc.string() }, { weight: 1, arbitrary: fc.constantFrom('__proto__', 'then') }),
  values: [fc.jsonValue({ maxDepth: 0 }), fc.double(), fc.constant(undefined), unusual],
  withBigInt: true,
  withBoxedValues: true,
  withDate: true,
  withMap: true,
  withNullPrototype: true,
  withSet: true,
  withSparseArray: true,
  withTypedArray: true,
})

test("the bundle's devalue gives the same texts, values and errors as the whole one", async () => {
  const slim = await importSlim()
  const outcome = ({ toText, fromText }: typeof whole, input: unknown): unknown => {
    try {
      const { text, isJson } = toText('input', input)
      return isJson ? text : [text, fromText(text)]
    } catch (error) {
      expect(error).toMatchObject({ code: 'BadArguments' })
      return String(error)
    }
  }
  const property = fc.property(value, (input) => void expect(outcome(slim, input)).toEqual(outcome(whole, input)))
  fc.assert(property, { numRuns: 1000 })
})
