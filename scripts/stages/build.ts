// Builds the package and the test site once, for all stages of a run.
import { saveSite } from '../../test/browser/serve.ts'
import { buildPackage } from '../../test/fixtures/prebuilt.ts'

await Promise.all([buildPackage(), saveSite()])
