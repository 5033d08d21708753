import type { Clock } from '../../client/clock.ts'
import { serveThinClientFiles } from './serve-thin-client-files.ts'
import { ThinClientFiles } from './thin-client-files.ts'

// A page loads this if it is a thin client, or when a thin client asks it for files.

export const filesOfThinClient = (clock: Clock): ThinClientFiles => new ThinClientFiles(clock)

/** See `serveThinClientFiles`. */
export const serveFilesTo = (...given: Parameters<typeof serveThinClientFiles>): (() => void) =>
  serveThinClientFiles(...given)
