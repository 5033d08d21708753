// Recognizes browser engines, for workarounds whose need no feature test can show. A wrong answer
// may cost speed or availability, but never safety.

const userAgent = (): string => (globalThis as { navigator?: { userAgent?: string } }).navigator?.userAgent ?? ''

/** True in Safari and in every browser on iOS. Chromium's token is frozen at `AppleWebKit/537`. */
export const isWebKit = (): boolean => /AppleWebKit\/(?!537)/.test(userAgent())

export const isChromium = (): boolean => userAgent().includes('Chrome/') && !isWebKit()
