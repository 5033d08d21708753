import { setDebugSink } from '../../base/debug.ts'
import { hasLocalStorage } from '../../base/local-storage.ts'

/** Switches this page's debug log on or off, according to `localStorage.TABKEEPER_DEBUG`. */
export function readDebugSwitch(): void {
  if (!hasLocalStorage()) return
  try {
    setDebugSink(
      localStorage.getItem('TABKEEPER_DEBUG') === '1' ? (line) => console.debug(`tabkeeper:page ${line}`) : null,
    )
  } catch {
    // A page that may not use storage has no switch.
  }
}
