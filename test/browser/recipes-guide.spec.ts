import { testExamples } from './examples.ts'

testExamples(
  'recipes-guide.spec.ts',
  'docs/reference/recipes.md',
  [
    ['1 exclusive'],
    ['page A', 'nobody'],
    ['Ann', ''],
    ['asked: maintenance', 'true revoked'],
    ['2', 'true'],
    ['2', '{"theme":"dark"} 0', '1'],
    ['round 1', 'missing 1'],
    ['dark', 'put', 'put', 'ready'],
    ['a {"gpu":true}'],
    ['a,b,c'],
    ['desk null', 'hello'],
  ],
  { again: { 6: ['4', '{"theme":"dark"} 1', '101'], 7: ['round 2', 'missing 0'] } },
)
