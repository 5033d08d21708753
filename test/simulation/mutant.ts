import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Harness } from './harness.ts'

/**
 * A way to break the protocol on purpose. It is applied to a copy of the sources, and the named
 * harness must notice it.
 */
export interface Mutant {
  readonly name: string
  readonly why: string
  readonly harness: Harness | 'scenario' | 'test'
  /** The number of walks or seeds within which the harness must notice it. */
  readonly budget: number
  /**
   * With the harness `scenario`: the scenario that ends differently. With `test`: the file in
   * test/unit that fails, without its suffixes.
   */
  readonly shownBy?: string
  readonly edits: readonly { readonly file: string; readonly find: string; readonly replace: string }[]
}

const SUFFIXES = ['', '.slow', '.isolated', '.isolated.slow']

/** Returns the path of the scenario or the unit test that a mutant names. Throws if there is none. */
export function fileOf({ name, harness, shownBy }: Mutant): string {
  const paths =
    harness === 'scenario' ? [`scenarios/${shownBy}.txt`] : SUFFIXES.map((suffix) => `unit/${shownBy}${suffix}.test.ts`)
  const found = paths.find((path) => existsSync(new URL(`../${path}`, import.meta.url)))
  if (found === undefined) throw new Error(`mutant ${name}: there is no test/${paths[0]}`)
  return `test/${found}`
}

/** Makes edits of the files in this folder, which are named without `.ts`. */
export const editIn =
  (folder: string) =>
  (file: string, find: string, replace: string): Mutant['edits'][number] => ({
    file: `${folder}/${file}.ts`,
    find,
    replace,
  })

/** A mutant that a scenario kills, because lives and walks hardly ever reach the situation. */
export const byScenario = (name: string, shownBy: string, why: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  shownBy,
  why,
  edits,
  harness: 'scenario',
  budget: 1,
})

/**
 * Applies the mutant to the sources in `dir`. White space in an edit matches any white space. An
 * edit that matches nowhere, or in several places, is an error, so that the list has to follow the
 * code.
 */
export function applyEdits({ name, edits }: Mutant, dir: string): void {
  for (const edit of edits) {
    const path = join(dir, edit.file)
    writeFileSync(path, edited(name, readFileSync(path, 'utf8'), edit))
  }
}

/** Returns the text of a file after one edit of the mutant `name`. */
export function edited(name: string, text: string, { file, find, replace }: Mutant['edits'][number]): string {
  const place = anyWhiteSpace(find)
  if (text.match(place)?.length !== 1) throw new Error(`mutant ${name}: in ${file} there is not exactly one: ${find}`)
  return text.replace(place, () => replace)
}

/** A pattern for the text that allows any white space where the text has some. */
export function anyWhiteSpace(find: string): RegExp {
  const words = find.trim().split(/\s+/)
  return new RegExp(words.map((word) => word.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('\\s+'), 'g')
}
