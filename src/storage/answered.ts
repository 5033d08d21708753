/**
 * How long the browser may take to answer, in milliseconds. Chromium never answers if the site's
 * data was cleared while the page was open.
 */
const SILENT_MS = 2000

/** Rejects if the browser does not answer within `ms` milliseconds. */
export function answered<T>(work: Promise<T>, ms: number = SILENT_MS): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined
  const silence = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer for ${ms} ms`)), ms)
  })
  return Promise.race([work, silence]).finally(() => clearTimeout(timer))
}
