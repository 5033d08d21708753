import { GuestService } from '../tasks/guests/guest-service.ts'
import { addJob } from '../tasks/jobs/add-job.ts'
import type { QueueExtras } from '../tasks/queue/extras.ts'
import { newSchedule, replaceSchedule } from '../tasks/records/schedule-times.ts'
import { WorkerPool } from '../tasks/worker/worker-pool.ts'

/** A queue's optional code, imported statically so that tests need not wait for a module. */
export const LOADED_EXTRAS: QueueExtras = {
  schedules: async () => ({ newSchedule, replaceSchedule }),
  jobs: async () => ({ addJob }),
  webWorkers: async () => ({ WorkerPool }),
  guests: async () => ({ GuestService }),
}
