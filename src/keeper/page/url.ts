/** This address, or null where it is none. (`URL.canParse` needs Chrome 120.) */
export function urlOf(text: string): URL | null {
  try {
    return new URL(text)
  } catch {
    return null
  }
}
