import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { cpuQuota } from '../../../src/node/work/cores.ts'

const V1 = '5:cpuset:/other\n4:cpu,cpuacct:/docker/abc\n0::/'

test.each([
  ['a system without control groups', '', {}, Number.POSITIVE_INFINITY],
  ['a container without a quota', '0::/', { 'cpu.max': 'max 100000' }, Number.POSITIVE_INFINITY],
  ['docker run --cpus 1.5', '0::/', { 'cpu.max': '150000 100000' }, 1.5],
  ['a unit in a smaller slice', '0::/a/b', { 'a/cpu.max': '200000 100000', 'a/b/cpu.max': '400000 100000' }, 2],
  ['version 1', V1, { 'cpu/cpu.cfs_quota_us': '150000', 'cpu/cpu.cfs_period_us': '50000' }, 3],
  ['version 1 without a quota', V1, { 'cpu/cpu.cfs_quota_us': '-1', 'cpu/cpu.cfs_period_us': '50000' }, Infinity],
])('the CPU quota of %s', (_, groups, files, cores) => {
  const root = mkdtempSync(join(tmpdir(), 'tabkeeper-test-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), `${text}\n`)
  }
  write('proc/self/cgroup', groups)
  for (const [path, text] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, text)
  expect(cpuQuota(root)).toBe(cores)
})
