// Builds the package, the test site, the next version and the examples once, for all stages.
import { buildApplications, configOf } from '../../test/browser/application-builds.ts'
import { saveSite } from '../../test/browser/serve.ts'
import { nextVersionLib } from '../../test/fixtures/next-version.ts'
import { buildPackage } from '../../test/fixtures/prebuilt.ts'

await Promise.all([buildPackage().then(saveSite), nextVersionLib()])
await buildApplications(configOf('applications', { isShared: true }))
