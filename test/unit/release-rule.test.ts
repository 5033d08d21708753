import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { setToRecord, VERSION_FILE } from '../../scripts/release-rule.ts'

const recordings = mkdtempSync(join(tmpdir(), 'tabkeeper-recordings-'))
afterAll(() => rmSync(recordings, { recursive: true }))
for (const name of ['0.9', '0.10']) mkdirSync(join(recordings, name))
writeFileSync(join(recordings, '0.10', VERSION_FILE), '10\n')

test('a minor or major release needs a higher VERSION, and adds a set of recordings', () => {
  expect(setToRecord('0.11.0', 11, recordings)).toBe('0.11')
  expect(setToRecord('1.0.0', 12, recordings)).toBe('1.0')
  expect(() => setToRecord('0.11.0', 10, recordings)).toThrow('raise VERSION in src/base/build.ts above 10')
})

test('a patch release keeps VERSION, and adds no recordings', () => {
  expect(setToRecord('0.10.1', 10, recordings)).toBeNull()
  expect(() => setToRecord('0.10.1', 11, recordings)).toThrow('must keep the VERSION of 0.10, which is 10')
  expect(() => setToRecord('0.9.1', 10, recordings)).toThrow('must keep the VERSION of 0.9')
})

test('a prerelease follows the same rule, and adds no recordings', () => {
  expect(setToRecord('0.11.0-beta.1', 11, recordings)).toBeNull()
  expect(() => setToRecord('0.11.0-beta.1', 10, recordings)).toThrow('raise VERSION')
})
