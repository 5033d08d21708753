/** What a page waits for until its replica runs: the worker's script, another tab, or the disk. */
export type WaitReason = 'script' | 'tab' | 'storage'

/** How often the reason for the wait is checked, in milliseconds. */
const LOOK_MS = 3000
/** After this many milliseconds without progress, the message also says what to check. */
const ADVISE_AFTER_MS = 15_000

export const SCRIPT_ADVICE =
  'Check that its script is served (the address of the `replica` worker chunk, with a JavaScript content type), that the ' +
  'Content-Security-Policy allows `worker-src`, and that the bundler follows `new Worker(new URL(…))`; else pass `worker`.'

const REASONS = {
  script: "its worker's script is still being loaded, or this machine is busy.",
  long: `its worker's script has not run for ${ADVISE_AFTER_MS / 1000} s. If the network and this machine are not that slow: ${SCRIPT_ADVICE}`,
  prerendered: 'it is prerendered, and opens when it is shown.',
  tab: 'another tab of this browser is opening it first, and may be frozen: show that tab, or close it.',
  storage:
    'its log is being read, and the disk is slow, or another tab of this browser may be frozen: show that tab, or close it.',
  locked: `the browser has read nothing of its log for ${ADVISE_AFTER_MS / 1000} s, so the log is probably locked. A frozen tab can cause that, and in Safari a reload: close the tabs of this site, and open a new one.`,
} as const

/** The reasons that replace others after ADVISE_AFTER_MS. */
const STALLED: Partial<Record<keyof typeof REASONS, string>> = { script: REASONS.long, storage: REASONS.locked }

/**
 * Reports through `tell` why the replica has not started yet: after `LOOK_MS`, and again whenever
 * the reason changes. Nothing is reported before the time that `quietUntil` returns.
 * Returns a function that stops the reports.
 */
export function reportWait(
  ensemble: string,
  waitsFor: () => WaitReason,
  tell: (message: string) => void,
  bytesRead = (): number => 0,
  quietUntil = (): number => 0,
): () => void {
  let progress = `${waitsFor()} 0`
  let began = performance.now()
  let reported = ''
  const timer = setInterval(() => {
    if (performance.now() < quietUntil()) return
    const what = (globalThis.document as { prerendering?: boolean } | undefined)?.prerendering
      ? 'prerendered'
      : waitsFor()
    const before = progress
    progress = `${what} ${bytesRead()}`
    if (progress !== before) began = performance.now()
    const reason = (performance.now() - began >= ADVISE_AFTER_MS && STALLED[what]) || REASONS[what]
    if (reason === reported) return
    reported = reason
    tell(`This page has no replica of "${ensemble}" yet: ${reason}`)
  }, LOOK_MS)
  return () => clearInterval(timer)
}
