/** Parses a URL, or returns null if it is invalid. (`URL.canParse` needs Chrome 120.) */
export function urlOf(text: string): URL | null {
  try {
    return new URL(text)
  } catch {
    return null
  }
}
