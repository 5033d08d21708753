import { existsSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { Command } from './command.ts'
import { device, folder, group, HANDLERS, hanging, untilEnded, WITH_TSX } from './node-devices.ts'

const MODULE = fileURLToPath(HANDLERS)

function work(link: string, ...args: string[]): Command {
  const env = { TABKEEPER_LINK: link, ...(args.includes(MODULE) && { NODE_OPTIONS: WITH_TSX.join(' ') }) }
  const command = new Command(['work', ...args], { env })
  onTestFinished(async () => {
    command.kill('SIGKILL')
    await command.exit
    expect(command.output).not.toContain('tk1-')
  })
  return command
}

async function failsWith(command: Command, remedy: RegExp): Promise<void> {
  expect((await command.exit)[0]).toBeGreaterThan(0)
  expect(command.output.replace(/^loaded .*\n/, '').split('\n')).toEqual([expect.stringMatching(remedy), ''])
}

async function owner() {
  const keeper = await device({ ...(await group()), create: 'always' })
  const guest = await keeper.invitation({ role: 'guest', queue: 'q', tasks: ['link', 'hang'] })
  return { keeper, queue: keeper.queue('q'), links: { guest, member: await keeper.invitation() } }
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
    failsWith(work('', member), /the link in TABKEEPER_LINK/),
    failsWith(work(member, 'absent.js'), /absent.js does not exist: name a module/),
    failsWith(work(member, moduleOf("import './absent.js'")), /install what it imports.*absent.js/),
    failsWith(work(member, empty), /call serveTasks/),
    failsWith(work(guest, empty, '--always-on'), /needs a member's link/),
    failsWith(work(member, MODULE, '--data', data), /Another process uses it: stop that one/),
  ])
})

test.each(['member', 'guest'] as const)('as a %s it runs tasks, and returns them on SIGTERM', async (role) => {
  const { queue, links } = await owner()
  if (role === 'guest') await queue.serveGuests()
  const command = work(links[role], MODULE, '--slots', '1', ...(role === 'member' ? ['--data', folder()] : []))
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
