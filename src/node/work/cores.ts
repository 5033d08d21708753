// The number of cores that this process can use. Node misses the CPU quota of a container on a host
// with version 1 of Linux's control groups, so the quota is read from their files.
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'

/** A missing file means that there is no such limit. */
function read(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'utf8').trim()
  } catch {
    return ''
  }
}

/** Returns the quota of one control group in cores, from the files of version 2 or of version 1. */
function quotaIn(folder: string): number {
  const text = read(folder, 'cpu.max') || `${read(folder, 'cpu.cfs_quota_us')} ${read(folder, 'cpu.cfs_period_us')}`
  const [quota, period] = text.split(' ')
  const cores = Number(quota) / Number(period)
  return cores > 0 ? cores : Number.POSITIVE_INFINITY
}

/**
 * Returns the smallest quota of this process's control group and its ancestors, in cores. `root` is
 * that of the file system.
 */
export function cpuQuota(root = '/'): number {
  let least = Number.POSITIVE_INFINITY
  for (const line of read(root, 'proc/self/cgroup').split('\n')) {
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
    if (path === undefined || (controllers !== '' && !controllers?.split(',').includes('cpu'))) continue
    // A container may see its own group as the root of the mount, and none of the folders below.
    let folder = join(root, 'sys/fs/cgroup', controllers === '' ? '' : 'cpu')
    for (const name of path.split('/')) {
      folder = join(folder, name)
      least = Math.min(least, quotaIn(folder))
    }
  }
  return least
}

/** Rounds a quota down, as Node does. */
export const usableCores = (): number => Math.max(1, Math.min(availableParallelism(), Math.floor(cpuQuota())))
