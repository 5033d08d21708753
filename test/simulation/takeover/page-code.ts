// Bundles the page's half of the library into one function. Each simulated page calls it with its
// own globals, and so gets its own instance of every module.
import { fileURLToPath } from 'node:url'
import type { Keeper } from '../../../src/keeper/keeper.ts'

/** Evaluates the library with these globals. */
export type PageCode = (globals: object) => { readonly Keeper: typeof Keeper }

/** The imports that `STAND_INS` replaces. All lazy chunks are replaced too. */
const REPLACED = /^comlink$|\/member\/member\.ts$|\/page-signaling\.ts$/
const STAND_INS_ID = '\0stand-ins'

const nothing = (): void => undefined

/** The scene links the workers itself, and calls need no serialization. */
const STAND_INS = {
  wrap: ({ service }: { readonly service: object }) => {
    for (const proxy of [...Object.values(service), service]) Object.assign(proxy, { release: nothing })
    return service
  },
  releaseProxy: 'release',
  transfer: (value: unknown) => value,
  setUpSignaling: async () => ({ acrossBrowsers: false, key: null, end: nothing }),
  Member: class {
    readonly mesh = { prepare: nothing, tell: nothing, status: () => ({ transferred: new Map() }) }
    readonly wrongSecret = null
    readonly join = async (): Promise<void> => undefined
    readonly handle = nothing
    readonly leave = nothing
    readonly close = nothing
  },
  attend: nothing,
}

async function bundle(): Promise<PageCode> {
  const { rolldown } = await import('rolldown')
  const build = await rolldown({
    input: fileURLToPath(new URL('../../../src/keeper/keeper.ts', import.meta.url)),
    platform: 'browser',
    tsconfig: false,
    transform: { target: 'es2022', define: { 'import.meta.url': '"https://site.test/"' } },
    plugins: [
      {
        name: 'stand-ins',
        resolveId: (id) => (REPLACED.test(id) ? STAND_INS_ID : null),
        resolveDynamicImport: () => STAND_INS_ID,
        load: (id) => (id === STAND_INS_ID ? `export const { ${Object.keys(STAND_INS)} } = standIns` : null),
      },
    ],
    logLevel: 'silent',
  })
  const { output } = await build.generate({ format: 'iife', name: 'library', codeSplitting: false })
  await build.close()
  let evaluate: ((...values: unknown[]) => ReturnType<PageCode>) | undefined
  return (globals) => {
    const names = ['standIns', 'globalThis', ...Object.keys(globals)]
    evaluate ??= new Function(...names, `'use strict'; ${output[0].code}; return library`) as NonNullable<
      typeof evaluate
    >
    return evaluate(STAND_INS, globals, ...Object.values(globals))
  }
}

let bundled: Promise<PageCode> | undefined

export function pageCode(): Promise<PageCode> {
  bundled ??= bundle()
  return bundled
}
