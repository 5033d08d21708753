import type { Clock } from '../../client/clock.ts'
import { serveThinClientFiles } from './serve-thin-client-files.ts'
import { ThinClientFiles } from './thin-client-files.ts'

// The file transfer between a thin client (a page without a replica) and the member of the ensemble
// that serves it. This code is a *chunk*, a separate file that is loaded with a dynamic `import()`.
// A thin client loads it at its start, and a member when a thin client first asks for files.

export const filesOfThinClient = (clock: Clock): ThinClientFiles => new ThinClientFiles(clock)

/** Serves this page's file store to a thin client. Returns a function that stops serving. */
export const serveFilesTo = (...given: Parameters<typeof serveThinClientFiles>): (() => void) =>
  serveThinClientFiles(...given)
