import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { VersionOptions } from '../../../src/client/api.ts'
import { EVERYONE } from '../../../src/client/arguments.ts'
import { Cell } from '../../../src/recipes/cell.ts'
import { Counter } from '../../../src/recipes/counter.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
let tab: Tab
let cell: Cell<number>
let warn: ReturnType<typeof captureWarnings>
beforeEach(async () => {
  warn = captureWarnings()
  tabs = new Tabs(1)
  tab = await tabs.open()
  cell = new Cell(tab, 'a')
  await tabs.until(cell.set(0))
})
afterEach(() => tabs.close())

/** Each of these expects the version 0. */
const WRITES: Readonly<Record<string, (options: VersionOptions) => Promise<unknown>>> = {
  setData: (options) => tab.client.setData(cell.path, '1', options),
  setAcl: (options) => tab.client.setAcl(cell.path, EVERYONE, options),
  delete: (options) => tab.client.delete(cell.path, options),
  'setData in a multi': (options) => tab.client.multi([{ op: 'setData', path: cell.path, data: '1', ...options }]),
  'delete in a multi': (options) => tab.client.multi([{ op: 'delete', path: cell.path, ...options }]),
  'check in a multi': (options) => tab.client.multi([{ op: 'check', path: cell.path, ...options }]),
  'cell.set': (options) => cell.set(1, options),
  'cell.delete': (options) => cell.delete(options),
}

const outcomeOf = (write: () => Promise<unknown>): Promise<unknown> =>
  tabs.until(
    (async () => write())().then(
      () => 'written',
      ({ code }: { code: string }) => code,
    ),
  )

describe.each(Object.entries(WRITES))('%s', (_, write) => {
  test.each(['version', 'ifVersion'])('obeys %s', async (name) => {
    expect(await outcomeOf(() => write({ [name]: 7 }))).toBe('BadVersion')
    expect(await outcomeOf(() => write({ [name]: 0 }))).toBe('written')
    expect(warn).not.toHaveBeenCalled()
  })

  test('refuses a condition that it would have to drop', async () => {
    for (const options of [{ version: 0, ifVersion: 7 }, { expectedVersion: 7 }, { ifMatch: 7 }, { ifVersion: '7' }])
      expect(await outcomeOf(() => write(options as VersionOptions))).toBe('BadArguments')
    expect(await outcomeOf(() => write({ version: 0, ifVersion: 0 }))).toBe('written')
  })
})

test('null means "no value" under both names, and only for a cell', async () => {
  expect(await outcomeOf(() => cell.set(1, { version: null }))).toBe('NodeExists')
  expect(await outcomeOf(() => cell.set(1, { version: null, ifVersion: 0 }))).toBe('BadArguments')
  expect(await outcomeOf(() => tab.client.setData(cell.path, '1', { ifVersion: null as never }))).toBe('BadArguments')
})

test.each(['version', 'ifVersion'])('cell.update refuses %s', async (name) => {
  expect(await outcomeOf(() => cell.update(() => 1, { [name]: 7 }))).toBe('BadArguments')
  expect(await tabs.until(cell.get())).toMatchObject({ value: 0 })
})

test.each(['version', 'ifVersion'])('counter.add refuses %s', async (name) => {
  const counter = new Counter(tab, 'b')
  expect(await outcomeOf(() => counter.add(1, { [name]: 7 }))).toBe('BadArguments')
  expect(await tabs.until(counter.get())).toBe(0)
})
