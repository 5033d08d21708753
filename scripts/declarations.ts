import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor'

/**
 * Without this, programs whose `lib` is older do not compile, because they lack `AsyncDisposable`.
 */
const HEAD = '/// <reference lib="esnext.disposable" />\n'

/** API Extractor leaves a comment that begins so in place of an internal member. */
const EXCLUDED = '/* Excluded from this release type'

/** The type of a global class's instances, or `otherwise` if the program does not have that class. */
const instanceOf = (name: string, otherwise: string): string =>
  `typeof globalThis extends { ${name}: { prototype: infer T } } ? T : ${otherwise}`

/** Programs for Node lack the DOM library, so the entry points that they import declare these. */
const DOM_TYPES: Readonly<Record<string, string>> = {
  RTCIceServer: '{ urls: string | string[]; username?: string; credential?: string }',
  Worker: instanceOf('Worker', 'never'),
  CryptoKey: 'Parameters<typeof crypto.subtle.sign>[1]',
  CryptoKeyPair: '{ privateKey: CryptoKey; publicKey: CryptoKey }',
  AddEventListenerOptions: '{ capture?: boolean; once?: boolean; passive?: boolean; signal?: AbortSignal }',
  EventListenerOrEventListenerObject: "NonNullable<Parameters<EventTarget['addEventListener']>[1]>",
}

function domTypesOf(text: string): string {
  const code = text.replace(/\/\*.*?\*\//gs, '')
  return Object.entries(DOM_TYPES)
    .filter(([name]) => new RegExp(`\\b${name}\\b`).test(code))
    .map(([name, type]) => `\n/** As the DOM declares it. */\ntype ${name} = ${type};\n`)
    .join('')
}

/**
 * Bundles `entry`, a .d.ts file that tsc has written, and all that it imports into the file `into`.
 * `top` is the project's folder, `types` are the packages whose types it uses, and `values` are the
 * names that the entry point exports at run time.
 */
export function bundleDeclarations(
  top: string,
  entry: string,
  into: string,
  types: readonly string[],
  values: readonly string[],
): void {
  const first = join(top, dirname(entry), 'bundled.d.ts')
  rollUp(top, join(top, entry), first, types)
  // The first pass drops the members tagged `@internal`, but keeps the types that only these used.
  if (readFileSync(first, 'utf8').includes(EXCLUDED)) rollUp(top, first, into, types)
  else copyFileSync(first, into)
  rmSync(first)
  const text = readFileSync(into, 'utf8')
    .replace(/^ *\/\* Excluded from this release type.*\n/gm, '')
    // Before TypeScript 5.7 this type takes no argument.
    .replaceAll('Uint8Array<ArrayBuffer>', 'Uint8Array')
  writeFileSync(
    into,
    HEAD + restoreTypeExports(text, values) + (/\b(index|node)\.d\.ts$/.test(into) ? domTypesOf(text) : ''),
  )
}

/**
 * API Extractor turns `export type { SomeClass }` into the export of a value. A program that used
 * it in `instanceof` would compile and then fail to load, so this restores the type-only export.
 */
function restoreTypeExports(text: string, values: readonly string[]): string {
  const typeOnly: string[] = []
  const declared = text
    .replace(/^export (declare (?:abstract )?class (\w+))/gm, (whole, declaration: string, name: string) => {
      if (values.includes(name)) return whole
      typeOnly.push(name)
      return declaration
    })
    // A name that the DOM also has is declared under another one.
    .replace(/^export (\{ \w+ as (\w+) \})/gm, (whole, list: string, name: string) =>
      values.includes(name) ? whole : `export type ${list}`,
    )
  return declared + typeOnly.map((name) => `export type { ${name} }\n`).join('')
}

function rollUp(top: string, entry: string, into: string, types: readonly string[]): void {
  const config = ExtractorConfig.prepare({
    configObject: {
      projectFolder: top,
      mainEntryPointFilePath: entry,
      newlineKind: 'lf',
      compiler: {
        overrideTsconfig: {
          compilerOptions: {
            target: 'es2022',
            module: 'nodenext',
            lib: ['esnext', 'dom', 'dom.iterable'],
            types,
            skipLibCheck: true,
            allowImportingTsExtensions: true,
            noEmit: true,
            // react.d.ts imports this package through a link (see bundle.ts). It must stay an
            // import: copied classes would be other types.
            preserveSymlinks: true,
          },
          files: [entry],
        },
      },
      dtsRollup: { enabled: true, untrimmedFilePath: '', publicTrimmedFilePath: into },
      apiReport: { enabled: false },
      docModel: { enabled: false },
      tsdocMetadata: { enabled: false },
      messages: {
        extractorMessageReporting: { default: { logLevel: ExtractorLogLevel.None } },
        tsdocMessageReporting: { default: { logLevel: ExtractorLogLevel.None } },
      },
    },
    configObjectFullPath: undefined,
    packageJsonFullPath: join(top, 'package.json'),
  })
  const { succeeded } = Extractor.invoke(config, {
    localBuild: true,
    messageCallback: (message) => {
      if (message.messageId === 'console-preamble' || message.logLevel === 'verbose') message.handled = true
      if (message.messageId === 'console-compiler-version-notice') message.handled = true
    },
  })
  if (!succeeded) throw new Error(`The declarations of ${entry} cannot be put together.`)
}
