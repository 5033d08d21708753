// @module-tag full
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { pathOf, tempPath } from '../../../src/node/index.ts'
import { children, device, folder, hanging, PATIENCE, untilEnded } from './node-devices.ts'

async function pool() {
  const queue = (await device()).queue('q')
  await queue.worker(children)
  const run = async (...task: Parameters<typeof queue.add>): Promise<unknown> => (await queue.add(...task)).result()
  return { queue, run }
}

test('values reach a child process and return unchanged', async () => {
  const { run } = await pool()
  const plain = { big: 1n, set: new Set([1]), floats: new Float64Array(500).fill(0.5), self: {} }
  plain.self = plain
  expect(await run('echo', plain)).toEqual(plain)
  expect(await run('bufferBytes', new Uint8Array(5))).toBe(5)
  const about = { type: 'image/png', lastModified: 5, webkitRelativePath: 'trip/a.png' }
  const sent = Object.assign(new File(['png'], 'a.png', about), { webkitRelativePath: about.webkitRelativePath })
  const file = ((await run('echo', new Map([[1, sent]]))) as Map<number, File>).get(1)
  expect(file).toMatchObject({ ...about, name: 'a.png' })
  expect(await file?.text()).toBe('png')
})

test("handlers get paths without the file's name, which last for the run, or for the job that shares them", async () => {
  const { queue, run } = await pool()
  const paths: string[] = []
  for (const size of [0, 100, 9_000_000]) {
    const bytes = randomBytes(size)
    const name = '../-holiday.mov'
    const result = (await run('copy', new File([bytes], name))) as { paths: string[]; name: string; copy: Blob }
    expect(result.name).toBe(name)
    expect(bytes.equals(new Uint8Array(await result.copy.arrayBuffer()))).toBe(true)
    paths.push(...result.paths)
  }
  const here = await queue.worker(
    {
      async read(file, context) {
        expect(() => tempPath(context, '/../a.mp4')).toThrow(/extension/)
        paths.push(await pathOf(file as File, context))
        return readFileSync(paths.at(-1) as string, 'utf8')
      },
    },
    { slots: 'cores' },
  )
  await expect.poll(() => here.slots).toBe(availableParallelism())
  const shared = randomBytes(9_000_000)
  async function* positions(): AsyncGenerator<number> {
    yield 0
    expect(await run('read', new File(['here'], 'holiday.mov'))).toBe('here')
    paths.push(...((await run('copy', new Blob(['later']))) as { paths: string[] }).paths)
    await expect.poll(() => paths.filter(existsSync), PATIENCE).toEqual([])
    yield 8_999_999
  }
  const found = (await (await queue.map('lookUp', positions(), { shared: new Blob([shared]) })).result()) as Blob[]
  expect(await Promise.all(found.map((blob) => blob.text()))).toEqual([shared[0], shared.at(-1)].map(String))
  expect(paths.join()).not.toMatch(/holiday|\.mov/)
})

test('a timeout kills the child and the program that it has started', async () => {
  const { run } = await pool()
  const report = join(folder(), 'report')
  await expect(run('hang', report, { timeout: 10_000, retry: 0 })).rejects.toThrow(/time/i)
  const [, ...pids] = await hanging(report)
  await untilEnded(pids)
  expect(await run('echo', 1)).toBe(1)
})

test('in a batch with files as results, only the item that blocks times out', async () => {
  const { queue } = await pool()
  const job = await queue.map('hangAt30', [...Array(40).keys()], { timeout: 10_000, retry: 0 })
  await expect(job.result()).rejects.toThrow()
  expect((await job.failures()).map(({ index }) => index)).toEqual([30])
})

test('a crash fails the attempt in a new child, and uses no retry in one that has run other tasks', async () => {
  const { run } = await pool()
  await expect(run('exit', null, { retry: 0 })).rejects.toThrow(/exited with code 7/)
  await run('echo', 1)
  expect(await run('crashFirst', null, { retry: 0 })).toBe(1)
})
