// Node 26.1 reports the size of a file modulo 2^32, and 26.15 its true size. All files here are sparse.
import { openAsBlob, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { workFor } from '../../../src/index.ts'
import { nodeHost } from '../../../src/node/index.ts'
import { children, closedLater, device, folder, PATIENCE } from './node-devices.ts'
import { owner } from './work-command.ts'

const SIZES = [2 ** 31, 2 ** 32, 2 ** 32 + 100, 2 ** 32 + 20_000_000]
const TOO_LARGE = { code: 'TooLarge', message: expect.stringContaining('at most 1 GiB') }

function sparse(size: number): string {
  const path = join(folder(), 'film')
  writeFileSync(path, '')
  truncateSync(path, size)
  return path
}

test.each(SIZES)('an input of %d bytes is refused, also as one item of a job', async (size) => {
  const queue = (await device()).queue('q')
  await queue.worker({ size: (file) => (file as Blob).size })
  const film = await openAsBlob(sparse(size))
  await expect(queue.add('size', film)).rejects.toMatchObject(TOO_LARGE)
  await expect(queue.add('size', new File([film], 'film'))).rejects.toMatchObject(TOO_LARGE)
  const job = await queue.map('size', [new Blob(['a']), film, new Blob(['abc'])])
  await expect(job.result()).rejects.toThrow()
  expect(await job.failures()).toMatchObject([{ index: 1, failure: TOO_LARGE }])
})

test.each(['this process', 'a child process'])('such a result of a handler in %s fails its task', async (place) => {
  const queue = (await device()).queue('q')
  await queue.worker(place === 'this process' ? { open: (path) => openAsBlob(String(path)) } : children)
  for (const size of SIZES)
    await expect((await queue.add('open', sparse(size))).result()).rejects.toMatchObject({ failure: TOO_LARGE })
  const job = await queue.map('open', [1, 2, 3, 4, 2 ** 32 + 100, 5].map(sparse))
  await expect(job.result()).rejects.toThrow()
  expect(await job.failures()).toMatchObject([{ index: 4, failure: TOO_LARGE }])
})

test('a guest does not send such a result', async () => {
  const { queue, links } = await owner()
  await queue.serveGuests({ check: () => true })
  const onNotice = vi.fn()
  const options = { host: await nodeHost({ webRtc: false }), onNotice }
  closedLater(await workFor(links.guest, { link: (path) => openAsBlob(String(path)) }, options))
  const path = sparse(2 ** 32 + 100)
  const task = await queue.add('link', path)
  // With a true size, the guest's own limit refuses the result.
  const isSizeTrue = (await openAsBlob(path)).size > 2 ** 32
  const message = isSizeTrue ? expect.stringMatching(/of 4294967\d{3} bytes.*resultBytesMax/) : TOO_LARGE.message
  const notice = expect.objectContaining({ message })
  await vi.waitFor(() => expect(onNotice).toHaveBeenCalledWith(notice), PATIENCE)
  expect((await task.report()).state).not.toBe('done')
})
