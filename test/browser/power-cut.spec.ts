// Traces Chromium's system calls while a page adds a file. A copy of the site's storage then loses
// every write that was not flushed when `add` resolved, and another browser opens that copy.
import { spawnSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join, relative } from 'node:path'
import type { BrowserContext } from '@playwright/test'
import { LIMITS } from '../../src/base/limits.ts'
import { COPIED_MAX } from '../../src/files/store.ts'
import { launchChromium } from './chromium.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

/** The folders of a profile with IndexedDB and with the origin private file system. */
const STORAGE = ['Default/IndexedDB', 'Default/File System']
const STRACE = 'strace --seccomp-bpf -ff -ttt -T -y -s0 -e trace=write,pwrite64,fsync,fdatasync'
/** A successful call on a file, as in `1.5 pwrite64(7</a/b>, ""..., 16, 100) = 16 <0.01>`. */
const CALL = /^([\d.]+) (\w+)\(\d+<(\/[^>]+)>.*?(?:, (\d+))?\) += (\d+) <([\d.]+)>$/gm

/** Times are in milliseconds since 1970. */
interface Call {
  readonly name: string
  readonly path: string
  readonly began: number
  readonly ended: number
  readonly bytes: number
  /** The position of a `pwrite64`. A plain `write` appends. */
  readonly at: number | undefined
}

const callsIn = (traces: string): Call[] =>
  readdirSync(traces)
    .flatMap((thread) => [...readFileSync(join(traces, thread), 'utf8').matchAll(CALL)])
    .map(([, time, name = '', path = '', last, bytes, took]) => ({
      name,
      path,
      began: 1000 * Number(time),
      ended: 1000 * (Number(time) + Number(took)),
      bytes: Number(bytes),
      at: name === 'pwrite64' ? Number(last) : undefined,
    }))
    .sort((a, b) => a.began - b.began)

/** Returns the position of the first byte that these calls on one file had not flushed at `time`. */
function flushedLength(calls: readonly Call[], time: number): number {
  const flushedAt = calls.findLast(({ name, ended }) => name.endsWith('sync') && ended <= time)?.began ?? 0
  let appended = 0
  let length = Number.POSITIVE_INFINITY
  for (const { ended, bytes, at } of calls.filter(({ name }) => name.includes('write'))) {
    if (ended > flushedAt) length = Math.min(length, at ?? appended)
    if (at === undefined) appended += bytes
  }
  return length
}

async function keeperIn(browser: BrowserContext, device: string): Promise<Page> {
  const page = await browser.newPage()
  await page.goto('/test/browser/pages/blank.html')
  if (device === 'phone') await page.evaluate("Object.defineProperty(navigator, 'userAgent', { value: 'Android' }), 0")
  await open(page, 'outbox')
  return page
}

for (const [size, device] of [
  [1_200_000, 'laptop'],
  [1_200_000, 'phone'],
  [68_000_000, 'laptop'],
] as const)
  test(`a file of ${size / 1e6} MB on a ${device} survives a power cut once add has resolved @slow`, async ({
    chromiumHere,
    server,
  }, info) => {
    if (spawnSync('sh', ['-c', 'command -v strace']).status !== 0)
      throw new Error('strace is missing (Debian: apt-get install strace).')
    const [before, after, traces, traced, photo] = ['before', 'after', 'traces', 'traced.sh', 'photo'].map((name) =>
      info.outputPath(name),
    ) as [string, string, string, string, string]
    const content = randomBytes(size)
    writeFileSync(photo, content)
    mkdirSync(traces)
    const script = `#!/bin/sh\nexec ${STRACE} -o '${traces}/thread' '${chromiumHere.executablePath}' "$@"\n`
    writeFileSync(traced, script, { mode: 0o755 })

    let resolvedAt: number
    const first = await launchChromium(before, { ...chromiumHere, executablePath: traced }, server.origin)
    try {
      const page = await keeperIn(first, device)
      await page.evaluate(`document.body.innerHTML = '<input type="file">'`)
      await page.setInputFiles('input', photo)
      resolvedAt = await page.evaluate(async () => {
        await window.keeper.queue('q').add('digest', document.querySelector('input')?.files?.[0], { id: 'photo' })
        return Date.now()
      })
      for (const folder of STORAGE) cpSync(join(before, folder), join(after, folder), { recursive: true })
    } finally {
      await first.close()
    }

    let flushed = 0
    for (const [path, calls] of Map.groupBy(callsIn(traces), (call) => relative(before, call.path))) {
      const copy = join(after, path)
      if (!STORAGE.some((folder) => path.startsWith(folder)) || !existsSync(copy) || !statSync(copy).isFile()) continue
      const length = Math.min(statSync(copy).size, flushedLength(calls, resolvedAt))
      if (length < statSync(copy).size) console.log(`${path} loses ${statSync(copy).size - length} bytes`)
      truncateSync(copy, length)
      flushed += length
    }
    // The trace has seen the file being written.
    expect(flushed).toBeGreaterThan(size)
    const inFileSystem = callsIn(traces).filter(
      ({ name, path }) => name.includes('write') && path.includes('/File System/'),
    )
    const hasBackup = device === 'phone' || size > COPIED_MAX
    expect(inFileSystem.some(({ bytes }) => bytes === LIMITS.filePieceBytes)).toBe(hasBackup)

    const second = await launchChromium(after, chromiumHere, server.origin)
    try {
      const digest = await (await keeperIn(second, device)).evaluate(async () => {
        const queue = window.keeper.queue('q')
        await queue.worker({
          digest: async (file: Blob) => [
            ...new Uint8Array(await crypto.subtle.digest('SHA-256', await file.arrayBuffer())),
          ],
        })
        const task = queue.handle('digest', 'photo')
        return task.result({ timeout: 30_000 }).catch(async () => (await task.report()).reason)
      })
      expect(digest).toEqual([...createHash('sha256').update(content).digest()])
    } finally {
      await second.close()
    }
  })
