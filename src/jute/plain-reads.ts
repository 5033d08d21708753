import type { Request } from './protocol.ts'

/**
 * True if any replica can answer this request from its tree alone: it sets no watch, needs no
 * session, and need not be ordered with other requests.
 */
export function isPlainRead(request: Request): boolean {
  switch (request.kind) {
    case 'exists':
    case 'getData':
    case 'getChildren':
    case 'getChildren2':
      return !request.watch
    case 'multiRead':
    case 'getAllChildrenNumber':
      return true
    default:
      return false
  }
}
