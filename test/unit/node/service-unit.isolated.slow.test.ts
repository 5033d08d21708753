// @module-tag full
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { blocksOf } from '../../fixtures/documents.ts'

test("systemd accepts the guide's unit without a warning", () => {
  expect(spawnSync('systemd-analyze', ['--version']).status, 'Install the Debian package systemd.').toBe(0)
  const [unit = ''] = blocksOf('test/unit/node/service-unit.isolated.slow.test.ts', 'docs/reference/node-devices.md', 1)
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-test-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'tabkeeper.service')
  // The executable must exist.
  writeFileSync(path, unit.replace('/opt/photos/node_modules/.bin/tabkeeper', process.execPath))
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', path], { encoding: 'utf8' })
  expect(status, stderr).toBe(0)
  // Other lines concern the machine's own units.
  expect(stderr).not.toContain('tabkeeper.service')
})
