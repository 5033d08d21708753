// Builds the package, the test site and the earlier releases once, for all stages of a run.
import { saveSite } from '../../test/browser/serve.ts'
import { buildPackage } from '../../test/fixtures/prebuilt.ts'
import { builtFileAsync, HAS_HISTORY } from '../../test/fixtures/releases/built.ts'
import { RELEASES } from '../../test/fixtures/releases/releases.ts'

async function buildReleases(): Promise<void> {
  for (const release of HAS_HISTORY ? RELEASES : []) await builtFileAsync(release, 'page')
}

await Promise.all([buildPackage().then(saveSite), buildReleases()])
