import { vi } from 'vitest'

/**
 * Stubs the global event targets of a page. `fire` dispatches an event as browsers do: one of the
 * document passes the window first.
 */
export function stubPage(): { fire(type: string, more?: { readonly persisted: boolean }): void } {
  const window = new EventTarget()
  const document = Object.assign(new EventTarget(), { visibilityState: 'visible' })
  vi.stubGlobal('addEventListener', window.addEventListener.bind(window))
  vi.stubGlobal('document', document)
  return {
    fire(type, more) {
      window.dispatchEvent(Object.assign(new Event(type), more))
      if (['freeze', 'resume', 'visibilitychange'].includes(type)) document.dispatchEvent(new Event(type))
    },
  }
}
