// Runs the jobs with files of the pool benchmark in virtual time. The full run has a third of the
// items, and the nightly run all of them.
// @module-tag full
import { cases } from '../../../fixtures/fast-check.ts'
import { testFigures } from '../../../fixtures/figures.ts'
import { SCENES } from '../../../simulation/virtual-pool/scene-rows.ts'
import { runScene } from '../../../simulation/virtual-pool/virtual-scene.ts'

/** The time as a multiple of the limit. With fewer items, the first and the last weigh more. */
const RECORDED: Readonly<Record<string, { ci: number; nightly: number }>> = {
  equal2: { ci: 1.13, nightly: 1.04 },
  busy2: { ci: 1.28, nightly: 1.13 },
  uneven2: { ci: 1.13, nightly: 1.08 },
  follower2: { ci: 1.2, nightly: 1.06 },
  equal3: { ci: 1.31, nightly: 1.1 },
  equal4: { ci: 1.28, nightly: 1.1 },
  equal8: { ci: 1.33, nightly: 1.1 },
  equal8long: { ci: 1.39, nightly: 1.13 },
  phoneAdds: { ci: 1.11, nightly: 1.05 },
  phoneAdds20: { ci: 1.16, nightly: 1.07 },
  slots4: { ci: 1.26, nightly: 1.09 },
  slots4fast: { ci: 1.41, nightly: 1.15 },
  home: { ci: 1.11, nightly: 1.05 },
  homeLong: { ci: 1.1, nightly: 1.05 },
  lan2: { ci: 1.03, nightly: 1.01 },
  lan4: { ci: 1.14, nightly: 1.03 },
  bigResults: { ci: 1.22, nightly: 1.08 },
  guest1: { ci: 1.2, nightly: 1.07 },
  guests3: { ci: 1.34, nightly: 1.12 },
  node: { ci: 1.2, nightly: 1.08 },
  nodeIdle: { ci: 1.13, nightly: 1.04 },
  input30: { ci: 1.18, nightly: 1.1 },
  modelPhotos: { ci: 1.09, nightly: 1.04 },
  model: { ci: 1.15, nightly: 1.07 },
  poolFiles: { ci: 1.62, nightly: 1.17 },
  poolFilesOrigin: { ci: 1.77, nightly: 1.32 },
  idlePhone: { ci: 1.03, nightly: 1.01 },
  slowPhone: { ci: 1.09, nightly: 1.03 },
  slowPhone30: { ci: 1.24, nightly: 1.08 },
  slowResults: { ci: 1.96, nightly: 1.24 },
  weakPhone: { ci: 1.08, nightly: 1.02 },
  fullPhone: { ci: 0.79, nightly: 0.93 },
}

testFigures(
  Object.entries(SCENES).map(([name, scene]) => ({
    title: name,
    recorded: cases(RECORDED[name] ?? { ci: 0, nightly: 0 }),
    async measure() {
      const items = cases({ ci: Math.ceil(scene.items / 3), nightly: scene.items })
      const { took, limit } = await runScene({ ...scene, items })
      return took / limit
    },
  })),
)
