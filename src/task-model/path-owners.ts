// Finds the queue or the task to which a path belongs. Only replicas and dispatchers need this.
import { parseLease, QUEUES_ROOT, recordBucketOf } from './queue-paths.ts'

/** The name of the queue that this path belongs to, or null. */
export function queueOf(path: string): string | null {
  const [name] = path.startsWith(`${QUEUES_ROOT}/`) ? path.slice(QUEUES_ROOT.length + 1).split('/', 1) : []
  return name || null
}

/**
 * Given the path of a lease, which is below `<queue>/a/<worker>`, returns the path of its task's
 * record, `<queue>/t/<bucket>/<id>`. Null for any other path.
 */
export function recordOfLease(path: string): string | null {
  const [queue, part, , name = ''] = path.startsWith(`${QUEUES_ROOT}/`)
    ? path.slice(QUEUES_ROOT.length + 1).split('/')
    : []
  const lease = part === 'a' ? parseLease(name) : null
  return lease === null ? null : `${QUEUES_ROOT}/${queue}/t/${recordBucketOf(lease.id)}/${lease.id}`
}
