// Guests and handler modules meet a member of another version, through a real signaling server and
// real child processes.
// @module-tag full
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { beforeAll, expect, test } from 'vitest'
import * as page from '../../../src/index.ts'
import * as node from '../../../src/node/index.ts'
import { nextVersionLib } from '../../fixtures/next-version.ts'
import { children, closedLater, folder, group, PATIENCE } from './node-devices.ts'

type Build = typeof page & typeof node

const today: Build = { ...page, ...node }
let next: Build
let nextIndex: string

beforeAll(async () => {
  const lib = await nextVersionLib()
  nextIndex = pathToFileURL(join(lib, 'index.js')).href
  next = { ...(await import(nextIndex)), ...(await import(pathToFileURL(join(lib, 'node.js')).href)) }
}, 600_000)

const ignore = (): void => undefined
const double = (n: unknown): number => 2 * (n as number)
const asksToUpdate = (side: string): unknown => expect.stringContaining(`Reload or update ${side}:`)

/** Returns a function that opens the only member of a new group, with the same folder each time. */
async function member(): Promise<(build: Build) => Promise<page.Keeper>> {
  const options = { ...(await group()), ensemble: 'home', onNotice: ignore }
  const data = folder()
  let create: 'always' | 'never' = 'always'
  return async ({ Keeper, nodeHost }) => {
    const keeper = await Keeper.open({ ...options, create, host: await nodeHost({ data, webRtc: false }) })
    create = 'never'
    return closedLater(keeper)
  }
}

const invite = (keeper: page.Keeper): Promise<string> =>
  keeper.invitation({ role: 'guest', queue: 'q', tasks: ['double'], slots: 1 })

async function guest({ workFor, nodeHost }: Build, link: string, notices: string[] = []): Promise<page.Guest> {
  const onNotice = ({ message }: { message: string }): void => void notices.push(message)
  return closedLater(await workFor(link, { double }, { host: await nodeHost({ webRtc: false }), onNotice }))
}

test('a newer guest is refused with Incompatible, and the member and its other guest continue', async () => {
  const keeper = await (await member())(today)
  const queue = keeper.queue('q')
  await queue.serveGuests({ check: () => true })
  const link = await invite(keeper)
  const task = await queue.add('double', 21, { retry: 0, maxCrashes: 0 })
  await expect(guest(next, link)).rejects.toMatchObject({
    code: 'Incompatible',
    message: asksToUpdate('the serving page'),
  })
  await guest(today, link)
  expect(await task.result()).toBe(42)
}, 120_000)

test('a guest ends with UpdateNeeded when its member is updated, and its link works after its own update', async () => {
  const open = await member()
  const before = await open(today)
  await before.queue('q').serveGuests({ check: () => true })
  const link = await invite(before)
  const notices: string[] = []
  const outdated = await guest(today, link, notices)
  await before.close()

  const queue = (await open(next)).queue('q')
  const task = await queue.add('double', 21, { retry: 0, maxCrashes: 0 })
  await queue.serveGuests({ check: () => true })
  const error = { code: 'UpdateNeeded', message: asksToUpdate('this guest') }
  await expect(outdated.ended).rejects.toMatchObject(error)
  expect(notices.at(-1)).toEqual(error.message)
  await expect(guest(today, link)).rejects.toMatchObject(error)

  const updated = await guest(next, link)
  expect(await task.result()).toBe(42)
  await expect.poll(() => [outdated.done, updated.done], PATIENCE).toEqual([0, 1])
}, 120_000)

test('a child process with a newer module is refused with UpdateNeeded', async () => {
  const module = join(folder(), 'handlers.mjs')
  writeFileSync(module, `import { serveTasks } from '${nextIndex}'\nserveTasks({ echo: (value) => value })\n`)
  const queue = (await (await member())(today)).queue('q')
  const newer = today.processes(pathToFileURL(module))
  await expect(queue.worker(newer)).rejects.toMatchObject({
    code: 'UpdateNeeded',
    message: asksToUpdate('this page'),
  })
}, 120_000)

test('a child process with an older module is refused with Incompatible', async () => {
  const queue = (await (await member())(next)).queue('q')
  await expect(queue.worker(children)).rejects.toMatchObject({
    code: 'Incompatible',
    message: asksToUpdate('the module with the task handlers'),
  })
}, 120_000)
