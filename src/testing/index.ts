// The public API of `tabkeeper/testing`, which applications use in their own tests.
import './missing-globals.ts'

export { TestEnsemble } from './test-ensemble.ts'
