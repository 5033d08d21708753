// The intended differences between 0.8 and 0.9. README.md says how to add one.
import type { Intended } from './entries.ts'

export const IN_0_9: readonly Intended[] = []
