// Virtual time does not depend on the machine, so each job with files has a bound. CI runs a third of
// the items, and the nightly run all of them.
import { expect, test } from 'vitest'
import { cases } from '../../fixtures/fast-check.ts'
import { SCENES } from '../../simulation/virtual-pool/scene-rows.ts'
import { runScene } from '../../simulation/virtual-pool/virtual-scene.ts'

/**
 * The most time as a multiple of the limit, mostly about 0.03 above the measured one. The first transfer
 * and the last item weigh more in the short form.
 */
const BOUNDS: Readonly<Record<string, { ci: number; nightly: number }>> = {
  equal2: { ci: 1.16, nightly: 1.07 },
  busy2: { ci: 1.33, nightly: 1.18 },
  uneven2: { ci: 1.16, nightly: 1.11 },
  follower2: { ci: 1.23, nightly: 1.09 },
  equal3: { ci: 1.35, nightly: 1.13 },
  equal4: { ci: 1.3, nightly: 1.13 },
  equal8: { ci: 1.37, nightly: 1.12 },
  equal8long: { ci: 1.45, nightly: 1.16 },
  phoneAdds: { ci: 1.14, nightly: 1.08 },
  phoneAdds20: { ci: 1.18, nightly: 1.1 },
  slots4: { ci: 1.29, nightly: 1.12 },
  slots4fast: { ci: 1.44, nightly: 1.17 },
  home: { ci: 1.14, nightly: 1.08 },
  homeLong: { ci: 1.13, nightly: 1.08 },
  lan2: { ci: 1.06, nightly: 1.04 },
  lan4: { ci: 1.14, nightly: 1.06 },
  bigResults: { ci: 1.24, nightly: 1.11 },
  guest1: { ci: 1.23, nightly: 1.09 },
  guests3: { ci: 1.38, nightly: 1.12 },
  node: { ci: 1.29, nightly: 1.11 },
  nodeIdle: { ci: 1.16, nightly: 1.07 },
  input30: { ci: 1.21, nightly: 1.13 },
  modelPhotos: { ci: 1.12, nightly: 1.06 },
  model: { ci: 1.19, nightly: 1.09 },
  poolFiles: { ci: 1.68, nightly: 1.22 },
  poolFilesOrigin: { ci: 1.8, nightly: 1.36 },
  idlePhone: { ci: 1.06, nightly: 1.04 },
  slowPhone: { ci: 1.2, nightly: 1.06 },
  slowPhone30: { ci: 1.27, nightly: 1.11 },
  slowResults: { ci: 2.0, nightly: 1.27 },
  weakPhone: { ci: 1.1, nightly: 1.05 },
  fullPhone: { ci: 0.82, nightly: 0.96 },
  worker05: { ci: 1.32, nightly: 1.18 },
  leader05: { ci: 1.32, nightly: 1.17 },
  worker06: { ci: 1.35, nightly: 1.19 },
  leader06: { ci: 1.26, nightly: 1.16 },
}

test.each(Object.entries(SCENES))('%s stays within its bound', { timeout: 600_000 }, async (name, scene) => {
  const items = cases({ ci: Math.ceil(scene.items / 3), nightly: scene.items })
  const { took, limit } = await runScene({ ...scene, items })
  expect(took / limit).toBeLessThanOrEqual(cases(BOUNDS[name] ?? { ci: 0, nightly: 0 }))
})
