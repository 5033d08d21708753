const REMEMBERED_MAX = 64

/** Returns a function that passes each distinct message to `report` once, up to a limit. */
export function withoutRepeats(report: (message: string) => void): (message: string) => void {
  const reported = new Set<string>()
  return (message) => {
    if (reported.has(message) || reported.size >= REMEMBERED_MAX) return
    reported.add(message)
    report(message)
  }
}
