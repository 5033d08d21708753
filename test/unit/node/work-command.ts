// Runs `tabkeeper work` for a group whose owner is in the test's process.
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { readWorker } from '../../../src/task-model/records/worker-record.ts'
import { Command, type CommandOptions } from './command.ts'
import { device, group, HANDLERS } from './node-devices.ts'

export const MODULE = fileURLToPath(HANDLERS)

export function workWith(options: CommandOptions, ...args: string[]): Command {
  const command = new Command(['work', ...args], options)
  onTestFinished(async () => {
    command.kill('SIGKILL')
    await command.exit
    expect(command.output).not.toContain('tk1-')
  })
  return command
}

export const work = (link: string, ...args: string[]): Command => workWith({ env: { TABKEEPER_LINK: link } }, ...args)

export async function owner() {
  const keeper = await device({ ...(await group()), create: 'always' })
  const guest = await keeper.invitation({ role: 'guest', queue: 'q', tasks: ['link', 'hang'] })
  return { keeper, queue: keeper.queue('q'), links: { guest, member: await keeper.invitation() } }
}

/** Returns the slots of each worker of the owner's queue. */
export async function slotsOf(keeper: Keeper): Promise<number[]> {
  const { children } = await keeper.getChildren('/tk/q/q/w')
  const nodes = await Promise.all(children.map((id) => keeper.getData(`/tk/q/q/w/${id}`)))
  return nodes.map(({ data }) => readWorker(data).slots)
}
