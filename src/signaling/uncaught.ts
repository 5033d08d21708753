/** Reports an error as uncaught, so that the console shows it, without interrupting the caller. */
export const uncaught = (error: unknown): void =>
  queueMicrotask(() => {
    throw error
  })

/** Runs an application's function. If it throws, the error is reported as uncaught instead. */
export function attempt(act: () => void): void {
  try {
    act()
  } catch (error) {
    uncaught(error)
  }
}
