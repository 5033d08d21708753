// @module-tag full
import { existsSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { usableCores } from '../../../src/node/work/cores.ts'
import type { Command } from './command.ts'
import { device, folder, group, hanging, PATIENCE, untilEnded } from './node-devices.ts'
import { MODULE, owner, slotsOf, work, workWith } from './work-command.ts'

async function failsWith(command: Command, remedy: RegExp): Promise<void> {
  expect((await command.exit)[0]).toBeGreaterThan(0)
  expect(command.output.replace(/^loaded .*\n/, '').split('\n')).toEqual([expect.stringMatching(remedy), ''])
}

test('each mistake gets one line with the remedy', async () => {
  const { member, guest } = (await owner()).links
  const moduleOf = (code: string): string => {
    const path = join(folder(), 'handlers.mjs')
    writeFileSync(path, code)
    return path
  }
  const empty = moduleOf('')
  const data = folder()
  await device({}, { data })
  await Promise.all([
    failsWith(work('', empty), /TABKEEPER_LINK .* keeper.invitation/),
    failsWith(work('', empty, '--link', member.slice(0, -20)), /cut short.*ask for it again/),
    failsWith(work('https://app.example.org/guest.html', empty), /# begins a comment: put the link in quotes/),
    failsWith(
      work(member, empty, '--queue', 'q', '--session-timeout', '1'),
      /--session-timeout must be from 2 to 86400 seconds/,
    ),
    failsWith(work('', member), /the link in TABKEEPER_LINK/),
    failsWith(work(member, 'absent.js', '--queue', 'q'), /absent.js does not exist: name a module/),
    failsWith(work(member, moduleOf("import './absent.js'"), '--queue', 'q'), /install what it imports.*absent.js/),
    failsWith(work(member, empty, '--queue', 'q'), /call serveTasks/),
    failsWith(work(guest, empty, '--always-on'), /needs a member's link/),
    failsWith(work(member, MODULE, '--queue', 'q', '--data', data), /Another process uses it: stop that one/),
  ])
})

test.each(['member', 'guest'] as const)('as a %s it runs tasks, and returns them on SIGTERM', async (role) => {
  const { queue, links } = await owner()
  if (role === 'guest') await queue.serveGuests({ check: () => true })
  // An environment file leaves such names.
  const names = ['\ufeffTABKEEPER_LINK', 'TABKEEPER_LINK ', '# the link\nexport TABKEEPER_LINK', 'tabkeeper_link']
  const env = Object.fromEntries(names.map((name) => [name, links[role]]))
  const command = workWith({ env }, MODULE, ...(role === 'member' ? ['--queue', 'q', '--data', folder()] : []))
  await command.waitFor(/joined|as a guest/)
  expect(await (await queue.add('link', null)).result()).toBe('none')
  await command.waitFor(/started link .*finished link/s)
  const report = join(folder(), 'report')
  const task = await queue.add('hang', report, { retry: 0, maxCrashes: 0 })
  const [, ...pids] = await hanging(report)
  command.kill('SIGTERM')
  expect(await command.exit).toEqual([0, null])
  await untilEnded(pids)
  await queue.worker({ hang: () => 'returned' })
  expect(await task.result()).toBe('returned')
})

test('after kill -9, neither a blocked child, nor its program, nor its files or session remain', async () => {
  const { keeper, queue, links } = await owner()
  const data = folder()
  const command = work(links.member, MODULE, '--queue', 'q', '--data', data)
  const report = join(folder(), 'report')
  await queue.add('hang', report)
  const [path, ...pids] = await hanging(report)
  expect(existsSync(dirname(path))).toBe(true)
  command.kill('SIGKILL')
  await untilEnded(pids)
  expect(existsSync(dirname(path))).toBe(false)
  // The folder's next keeper ends the dead one's session before it gets its own.
  const workers = async (): Promise<number> => keeper.sync().then(() => keeper.getAllChildrenNumber('/tk/q/q/w'))
  await (await device(links.member, { data })).create('/back')
  expect(await workers()).toBe(0)
})

test('it says why it starts nothing while the files of a task are on an absent device', async () => {
  const producer = await device({ ...(await group()), create: 'always', device: 'the producer' })
  const link = await producer.invitation()
  await producer.queue('q').add('echo', new File(['film'], 'holiday.mov'))
  // The worker can join alone once the signaling server has the vote.
  const hasServerVoted = async (): Promise<boolean> => {
    const { voters, joint, devices } = await producer.inspect()
    return !joint && voters.every((id) => devices?.[id]?.includes('signaling server'))
  }
  await expect.poll(hasServerVoted, PATIENCE).toBe(true)
  await producer.close()
  const command = work(link, MODULE, '--queue', 'q', '--data', folder())
  await command.waitFor(/echo \S+ waits: .*holiday.mov.*it is on the producer/)
})

test('each queue has one slot per core, and the session has the given timeout', async () => {
  const { keeper, links } = await owner()
  for (const name of ['q', 'idle']) await keeper.queue(name).configure({ keep: 1 })
  const command = work(
    links.member,
    MODULE,
    '--queue',
    'q',
    '--queue',
    'idle',
    '--data',
    folder(),
    '--session-timeout',
    '77',
  )
  await command.waitFor(/(working on.*){2}/s)
  await keeper.sync()
  expect(await slotsOf(keeper)).toEqual([usableCores()])
  expect((await keeper.inspect()).sessions.map(({ timeout }) => timeout)).toContain(77_000)
})
