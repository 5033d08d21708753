// Signals, pipes and disks around a Node process fail no task.
import { spawnSync } from 'node:child_process'
import { existsSync, openAsBlob, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { tempPath } from '../../../src/node/index.ts'
import { children, device, folder, hanging, PATIENCE, untilEnded } from './node-devices.ts'
import { MODULE, owner, slotsOf, work, workWith } from './work-command.ts'

test.each(['pm2', 'systemd'])(
  'a task whose program gets the signal in the order of %s is returned',
  async (manager) => {
    const { queue, links } = await owner()
    const command = work(links.member, MODULE, '--queue', 'q', '--data', folder(), '--grace', '60')
    const report = join(folder(), 'report')
    const task = await queue.add('runProgram', report)
    const [, child = 0, program = 0] = await hanging(report)
    if (manager === 'systemd') command.kill('SIGTERM')
    // The child is signalled first, because it is replaced as soon as its handler has thrown.
    process.kill(child, 'SIGTERM')
    process.kill(program, 'SIGTERM')
    await command.waitFor(/failed runProgram/)
    if (manager === 'pm2') command.kill('SIGTERM')
    expect(await command.exit).toEqual([0, null])
    await queue.worker({ runProgram: () => 'returned' })
    expect(await task.result()).toBe('returned')
  },
)

test('watching for signals does not keep them from ending the process', () => {
  const module = JSON.stringify(new URL('../../../src/node/processes/stop-signals.ts', import.meta.url))
  const script = `const { wasStopped, watchStopSignals } = await import(${module})
    watchStopSignals()
    console.log(await wasStopped(0))
    process.once('SIGTERM', () => {})
    await null
    process.kill(process.pid, 'SIGTERM')
    console.log(await wasStopped(500))
    process.kill(process.pid, 'SIGTERM')
    setTimeout(() => {}, 20_000)`
  const options = { encoding: 'utf8', env: { ...process.env, FORCE_COLOR: '0' } } as const
  const ended = spawnSync(process.execPath, ['--input-type=module', '-e', script], options)
  expect(ended).toMatchObject({ stdout: 'false\ntrue\n', signal: 'SIGTERM' })
})

test.each([
  [
    'two copies of the library watch, and the application has removed its listener',
    `(await import(url + '?copy')).watchStopSignals()
     const listener = () => {}
     process.on('SIGTERM', listener)
     await null
     process.off('SIGTERM', listener)`,
  ],
  [
    'a listener that counts the others is prepended later',
    `const other = () => {}
     process.on('SIGTERM', other)
     await null
     process.prependListener('SIGTERM', function counting() {
       if (process.listenerCount('SIGTERM') > 1) return
       process.off('SIGTERM', counting).kill(process.pid, 'SIGTERM')
     })
     await null
     process.off('SIGTERM', other)`,
  ],
])('SIGTERM ends the process if %s', (_, code) => {
  const script = `const url = ${JSON.stringify(new URL('../../../src/node/processes/stop-signals.ts', import.meta.url))};
    (await import(url)).watchStopSignals();
    ${code}
    process.kill(process.pid, 'SIGTERM')
    setTimeout(() => {}, 20_000)`
  expect(spawnSync(process.execPath, ['--input-type=module', '-e', script]).signal).toBe('SIGTERM')
})

test('handlers and their programs can print after the reader of the output has gone', async () => {
  const { queue, links } = await owner()
  await queue.configure({ keep: 10 })
  const command = work(links.member, MODULE, '--queue', 'q', '--data', folder(), '--slots', '1')
  await command.waitFor(/working on/)
  for (const pipe of command.pipes) pipe.destroy()
  for (const lines of [1, 2, 3]) expect(await (await queue.add('print', lines)).result()).toBe(lines)
})

test('a slow reader gets all output of a child that has been killed since', async () => {
  const { keeper, queue, links } = await owner()
  const command = work(links.member, MODULE, '--queue', 'q', '--data', folder(), '--slots', '1')
  for (const pipe of command.pipes) pipe.pause()
  await (await queue.add('print', 20_000)).result()
  command.kill('SIGTERM')
  await expect.poll(() => slotsOf(keeper), PATIENCE).toEqual([])
  await sleep(500)
  for (const pipe of command.pipes) pipe.resume()
  await expect.poll(() => command.output.match(/of the handler's output/g)?.length, PATIENCE).toBe(20_000)
})

/** Gives a command a temporary folder of 6 MB, in a mount namespace of its own. */
const SMALL_TEMP = ['unshare', '-rm', 'sh', '-c', 'mount -t tmpfs -o size=6m tmpfs "$TMPDIR" && exec "$@"', 'sh']

test('finished tasks leave room for the next, and a task without room is passed on', { tags: 'full' }, async () => {
  expect(spawnSync('unshare', ['-rm', 'true']).status, 'Install util-linux, and allow user namespaces.').toBe(0)
  const { queue, links } = await owner()
  const env = { TABKEEPER_LINK: links.member, TMPDIR: folder() }
  const command = workWith({ env, through: SMALL_TEMP }, MODULE, '--queue', 'q', '--data', folder(), '--slots', '1')
  const zeros = (size: number): Blob => new Blob([new Uint8Array(size)])
  for (let n = 0; n < 8; n++) await (await queue.add('copy', zeros(1_000_000))).result()
  expect(command.output).not.toContain('failed')
  // These lack room for `pathOf`, for an input, and for a result.
  const tasks = await queue.addAll([
    { name: 'copy', input: zeros(7_000_000) },
    { name: 'echo', input: zeros(9_000_000) },
    { name: 'zeros', input: 9_000_000 },
  ])
  for (const task of tasks)
    await expect.poll(async () => (await task.report()).reason, PATIENCE).toMatch(/had no room: ENOSPC/)
  await queue.worker({ copy: () => 'here', echo: () => 'here', zeros: () => 'here' })
  for (const task of tasks) expect(await task.result()).toBe('here')
})

test('no program outlives an interrupted run whose handler honours its signal', async () => {
  const queue = (await device()).queue('q')
  await queue.worker(children)
  const report = join(folder(), 'report')
  const task = await queue.add('runProgram', report)
  const [, ...pids] = await hanging(report)
  await task.cancel()
  await untilEnded(pids)
  expect(await (await queue.add('echo', 1)).result()).toBe(1)
})

test('the files of a batch that times out last until its earlier results are stored', { tags: 'full' }, async () => {
  const queue = (await device()).queue('q')
  const paths: string[] = []
  await queue.worker({
    async write(n, context) {
      const path = tempPath(context)
      paths.push(path)
      writeFileSync(path, String(n))
      if (n === 30) await sleep(60_000, null, { signal: context.signal })
      return openAsBlob(path)
    },
  })
  const job = await queue.map('write', [...Array(40).keys()], { timeout: 10_000, retry: 0 })
  await expect.poll(() => job.progress(), PATIENCE).toMatchObject({ done: 39, failed: 1 })
  expect((await job.failures()).map(({ index }) => index)).toEqual([30])
  expect(paths).toHaveLength(40)
  await expect.poll(() => paths.filter(existsSync), PATIENCE).toEqual([])
})

test('a cancelled run that ends promptly keeps its process', async () => {
  const queue = (await device()).queue('q')
  await queue.worker(children, { slots: 1 })
  // On busy cores a child may miss its 250 ms, so this has several tries.
  const isKept = async (): Promise<boolean> => {
    const report = join(folder(), 'report')
    const task = await queue.add('untilAborted', report)
    const [, pid] = await hanging(report)
    await task.cancel()
    return (await (await queue.add('pid', 0)).result()) === pid
  }
  await expect.poll(isKept, PATIENCE).toBe(true)
})

test('keeper.close() stores a failure that still waits for a signal', async () => {
  const data = folder()
  const keeper = await device({}, { data })
  await keeper.queue('q').add('work', 0, { id: 'one' })
  await new Promise((resolve) => {
    const work = async (): Promise<never> => {
      await sleep(500)
      setTimeout(() => resolve(keeper.close()), 100)
      throw new Error('declined')
    }
    void keeper.queue('q').worker({ work })
  })
  const task = (await device({}, { data })).queue('q').handle('work', 'one')
  expect(await task.report()).toMatchObject({ state: 'failed' })
})
