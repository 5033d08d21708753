// Recognizes browser engines, for workarounds whose need no feature test can show. A wrong answer
// may cost speed or availability, but never safety.

let known: { readonly of?: object | undefined; readonly text: string } = { text: '' }

/** Caches the user agent, because in Firefox reading it blocks a worker while its page is busy. */
function userAgent(): string {
  const { navigator } = globalThis as { navigator?: { userAgent?: string } }
  if (known.of !== navigator) known = { of: navigator, text: navigator?.userAgent ?? '' }
  return known.text
}

/** True in Safari and in every browser on iOS. Chromium's token is frozen at `AppleWebKit/537`. */
export const isWebKit = (): boolean => /AppleWebKit\/(?!537)/.test(userAgent())

export const isChromium = (): boolean => userAgent().includes('Chrome/') && !isWebKit()

export const isFirefox = (): boolean => userAgent().includes('Firefox/')
