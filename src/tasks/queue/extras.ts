import { KeeperError } from '../../base/errors.ts'
import type { GuestService } from '../guests/guest-service.ts'
import type { addJob } from '../jobs/add-job.ts'
import type { QueueContext } from '../queue-context.ts'
import type { newSchedule, replaceSchedule } from '../records/schedule-times.ts'
import type { WorkerPool } from '../worker/worker-pool.ts'

/**
 * Loads the optional parts of a queue. The host provides them, because a page
 * imports them lazily, which a test in virtual time cannot wait for.
 */
export interface QueueExtras {
  schedules(): Promise<{ readonly newSchedule: typeof newSchedule; readonly replaceSchedule: typeof replaceSchedule }>
  jobs(): Promise<{ readonly addJob: typeof addJob }>
  webWorkers(): Promise<{ readonly WorkerPool: typeof WorkerPool }>
  guests(): Promise<{ readonly GuestService: typeof GuestService }>
}

export function extrasOf({ extras }: QueueContext): QueueExtras {
  if (extras === undefined) throw new KeeperError('Unsupported', 'This host supports only plain tasks.')
  return extras
}
