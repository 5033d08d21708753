import { beforeEach, describe, expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'

/** The kinds of options, each with values that must be refused. */
const WRONG = {
  number: ['soon', Number.NaN, true, {}, [], () => 1],
  text: [7, true, {}, () => 'x'],
  choice: ['no such', 7, true, {}],
  flag: ['no', 1, {}],
  signal: [5, 'now', true, {}],
  function: [5, 'x', true, {}],
  session: [5, '0x1', true, {}],
  list: [5, 'x', true, {}],
  data: [5, true, {}, []],
  address: [5, '127.0.0.1:0', {}],
  object: [5, 'x', () => 1],
  /** A number, or an object that says more. */
  amount: ['x', true, [], () => 1],
  time: ['soon', true, [], {}, () => 1],
  /** Any value is valid. */
  any: [],
} as const satisfies Readonly<Record<string, readonly unknown[]>>

type Kind = keyof typeof WRONG

/**
 * The kind of each option of `T`. The type requires all of them, so that a new option cannot be
 * forgotten.
 */
export type Kinds<T> = { readonly [K in keyof T]-?: Kind }

export interface Subject<C> {
  readonly kinds: Readonly<Record<string, Kind>>
  /** Options that every call needs. */
  readonly needed?: Readonly<Record<string, unknown>>
  /** What the error's path has before the option's name. */
  readonly at?: string
  readonly calls: Readonly<Record<string, (options: never, context: C) => unknown>>
}

export const about = <T, C>(
  kinds: Kinds<T>,
  calls: Subject<C>['calls'],
  more: Pick<Subject<C>, 'needed' | 'at'> = {},
): Subject<C> => ({ kinds, calls, ...more })

const show = (value: unknown): string => (typeof value === 'function' ? 'a function' : JSON.stringify(value))

/**
 * Tests for each call that a wrong value of an option is refused by the option's name, that
 * undefined is as if the option were left out, and that an unknown key is refused, with the key
 * that was probably meant.
 */
export function testOptions<C>(
  subjects: Readonly<Record<string, Subject<C>>>,
  inside: (call: (context: C) => unknown) => Promise<unknown>,
): void {
  const outcome = async (call: Subject<C>['calls'][string], options: object): Promise<string> => {
    try {
      await inside((context) => call(options as never, context))
      return 'accepted'
    } catch (error) {
      return error instanceof KeeperError ? `${error.code} ${error.path ?? ''}` : String(error)
    }
  }
  for (const [name, { kinds, needed = {}, at = '', calls }] of Object.entries(subjects)) {
    const names = Object.keys(kinds)
    const wrong = Object.entries(kinds).flatMap(([key, kind]) => WRONG[kind].map((value) => [key, show(value), value]))
    describe.each(Object.entries(calls))(`${name}, as %s takes them`, (_, call) => {
      let warn: ReturnType<typeof captureWarnings>
      beforeEach(() => {
        warn = captureWarnings()
      })
      test.each(wrong)('%s: %s is refused', async (key, _, value) => {
        const said = await outcome(call, { ...needed, [key as string]: value })
        const path = `BadArguments ${at}${key}`
        // Or the name of a part of it.
        const isNamed = said === path || said.startsWith(`${path}.`) || said.startsWith(`${path}[`)
        expect(isNamed ? path : said).toBe(path)
      })

      test('an undefined option is treated as omitted', async () => {
        const nothing = Object.fromEntries(names.map((key) => [key, undefined]))
        const said = await outcome(call, { ...nothing, ...needed })
        expect(said).not.toContain('BadArguments')
        expect(said).toBe(await outcome(call, needed))
        expect(warn).not.toHaveBeenCalled()
      })

      test('an unknown key is refused, with the one that was probably meant', async () => {
        const [first = ''] = names
        const typo = `${first}x`
        await expect(inside((context) => call({ ...needed, [typo]: 1 } as never, context))).rejects.toMatchObject({
          code: 'BadArguments',
          path: at + typo,
          message: expect.stringContaining(`is not an option: did you mean ${at}${first}?`),
        })
      })
    })
  }
}
