import { expect, test } from 'vitest'
import { failureOf, lacksTempSpace, TEMP_FOLDER_FULL, withoutMiddle } from '../../../src/task-model/records/failure.ts'

const LONG = `Command failed: ffmpeg ${'--enable-libsomething '.repeat(200)}moov atom not found`

test('a long message keeps its beginning and its end, also as a cause or a thrown text', () => {
  const failures = [failureOf(new Error(LONG)), failureOf(LONG), failureOf(new Error(LONG, { cause: LONG })).cause]
  for (const failure of failures) {
    expect(failure?.message).toMatch(/^Command failed: ffmpeg .*….*moov atom not found$/)
    expect(failure?.message).toHaveLength(2000)
  }
})

test('a shortened text is well-formed, and never exceeds its limit', () => {
  for (let max = -1; max <= 12; max++) {
    const text = withoutMiddle('😀'.repeat(6), max)
    expect(text.isWellFormed()).toBe(true)
    expect(text).toHaveLength(Math.max(0, max))
  }
})

test('a full temporary folder is recognized inside the errors of a handler', () => {
  const full = Object.assign(new Error('no space'), { name: TEMP_FOLDER_FULL })
  for (const error of [full, new Error('failed', { cause: full }), new AggregateError([new Error(), full])])
    expect(lacksTempSpace(failureOf(error))).toBe(true)
  expect(lacksTempSpace(failureOf(Object.assign(new Error(), { code: 'ENOSPC' })))).toBe(false)
})
