// Builds the package, the test site and the next version once, for all stages of a run.
import { saveSite } from '../../test/browser/serve.ts'
import { nextVersionLib } from '../../test/fixtures/next-version.ts'
import { buildPackage } from '../../test/fixtures/prebuilt.ts'

await Promise.all([buildPackage().then(saveSite), nextVersionLib()])
