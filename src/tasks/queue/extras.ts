import { KeeperError } from '../../base/errors.ts'
import type { GuestService } from '../guests/guest-service.ts'
import type { QueueContext } from '../queue-context.ts'
import type { newSchedule, replaceSchedule } from '../records/schedule-times.ts'

/**
 * Loads the parts of a queue that few applications use. The host provides them, because a page
 * imports them lazily, which a test in virtual time cannot wait for.
 */
export interface QueueExtras {
  schedules(): Promise<{ readonly newSchedule: typeof newSchedule; readonly replaceSchedule: typeof replaceSchedule }>
  guests(): Promise<{ readonly GuestService: typeof GuestService }>
}

export function extrasOf({ extras }: QueueContext): QueueExtras {
  if (extras === undefined) throw new KeeperError('Unsupported', 'This host supports neither schedules nor guests.')
  return extras
}
