import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { unlinkMissing } from '../../scripts/packed-documents.ts'

test('links to files that are not packed become text, and other links and code stay', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-packed-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'docs'))
  const kept = '[a](docs/a.md#top) [b](#here) [c](https://example.org)\n```js\nlist[0](input)\n```\n'
  writeFileSync(join(folder, 'README.md'), `<picture>\n<img src="docs/a.webp">\n</picture>\n${kept}`)
  writeFileSync(join(folder, 'docs/a.md'), '[the\nsource](../src/a.ts), [back](../README.md)![x](a.webp)')
  unlinkMissing(folder)
  expect(readFileSync(join(folder, 'README.md'), 'utf8')).toBe(kept)
  expect(readFileSync(join(folder, 'docs/a.md'), 'utf8')).toBe('the\nsource, [back](../README.md)')
})
