// The jobs with files that the pool benchmark runs in virtual time.
import { PHOTO_BYTES, PHOTO_MS, RESULT_BYTES } from './photo-job.ts'
import type { Participant, Scene } from './virtual-scene.ts'

const LAPTOP: Participant = { role: 'working', speed: 1, slots: 1, mbit: 50 }

const times = (count: number, kit: Partial<Participant> = {}): Participant[] =>
  Array.from({ length: count }, () => ({ ...LAPTOP, ...kit }))
const each = (...kits: Partial<Participant>[]): Participant[] => kits.map((kit) => ({ ...LAPTOP, ...kit }))

/** By default a scene is the job of `bench -- devices`. */
const scene = (devices: readonly Participant[], changes: Partial<Scene> = {}): Scene => ({
  devices,
  origin: 0,
  call: 'map',
  roundTrip: 40,
  items: 100,
  inputBytes: 2e6,
  resultBytes: 2e5,
  sharedBytes: 0,
  ms: 700,
  spread: 0,
  busyMs: 0,
  ...changes,
})

const HOME = { mbit: 10, mbitDown: 100 }
const NODE = { lasting: true, mbit: 1000 }
const POOL_FILES: Partial<Scene> = {
  call: 'addAll',
  roundTrip: 80,
  items: 24,
  inputBytes: PHOTO_BYTES,
  resultBytes: RESULT_BYTES,
  ms: PHOTO_MS,
}

export const SCENES: Readonly<Record<string, Scene>> = {
  equal2: scene(times(2)),
  busy2: scene(times(2), { busyMs: 25 }),
  uneven2: scene(times(2), { spread: 0.8 }),
  follower2: scene(times(2), { origin: 1 }),
  equal3: scene(times(3)),
  equal4: scene(times(4)),
  equal8: scene(times(8)),
  equal8long: scene(times(8), { ms: 4000 }),
  phoneAdds: scene(each({ speed: 0.2 }, {})),
  phoneAdds20: scene(each({ speed: 0.2, mbit: 20 }, {})),
  slots4: scene(times(2, { slots: 4 }), { ms: 2800 }),
  slots4fast: scene(times(2, { slots: 4 })),
  home: scene(times(2, HOME)),
  homeLong: scene(times(2, HOME), { ms: 3000 }),
  lan2: scene(times(2, { mbit: 300 }), { roundTrip: 3 }),
  lan4: scene(times(4, { mbit: 300 }), { roundTrip: 3 }),
  bigResults: scene(times(2), { resultBytes: 3e6 }),
  guest1: scene([LAPTOP, ...times(1, { role: 'guest' })], { items: 60 }),
  guests3: scene([LAPTOP, ...times(3, { role: 'guest' })], { items: 60 }),
  node: scene(each({}, { ...NODE, slots: 4 })),
  nodeIdle: scene(each({}, {}, { ...NODE, role: 'idle' })),
  input30: scene(times(2), { inputBytes: 30e6, ms: 8000, items: 20 }),
  modelPhotos: scene(times(2), { sharedBytes: 50e6 }),
  model: scene(times(4), { sharedBytes: 50e6, inputBytes: 600e3, resultBytes: 0, items: 200 }),
  poolFiles: scene([...times(1, { role: 'idle', mbit: 20 }), ...times(3, { mbit: 20 })], POOL_FILES),
  poolFilesOrigin: scene(times(4, { mbit: 20 }), POOL_FILES),
  idlePhone: scene(each({}, { role: 'idle', mbit: 2 })),
  slowPhone: scene(each({}, { mbit: 2 })),
  slowPhone30: scene(each({}, { mbit: 2 }), { items: 30 }),
  slowResults: scene(each({}, { mbit: 2, mbitDown: 50 }), { resultBytes: 1e6, items: 30 }),
  weakPhone: scene(each({}, { speed: 0.1 })),
  fullPhone: scene(each({}, { space: 4e6 })),
}
