import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Application, Converter, type TypeDocOptions } from 'typedoc'
import { top } from './contents.ts'
import { assignTopics, splitKeeperPage, TOPICS } from './topics.ts'

/** The entry points of the package, by the names of their declaration files. */
const ENTRIES = [
  'index',
  'react',
  'stores',
  'inspector',
  'testing',
  'inline-worker',
  'service-worker',
  'node',
  'cloudflare',
]
const importOf = (entry: string): string => (entry === 'index' ? 'tabkeeper' : `tabkeeper/${entry}`)

/**
 * Writes the API reference as Markdown into `folder`/api, from the declarations that the package
 * ships. `work` is a folder for temporary files. Throws on a dead link or a missing docstring.
 */
export async function writeReference(folder: string, work: string): Promise<void> {
  const lib = fileURLToPath(new URL('lib', top))
  const entryPoints = ENTRIES.map((entry) => join(lib, `${entry}.d.ts`))
  if (!entryPoints.every(existsSync)) throw new Error('The package is not built: run `npm run build`.')
  mkdirSync(work, { recursive: true })
  const tsconfig = join(work, 'tsconfig.json')
  const compilerOptions = {
    target: 'esnext',
    module: 'nodenext',
    types: ['node'],
    skipLibCheck: true,
    paths: { tabkeeper: [join(lib, 'index.d.ts')] },
  }
  writeFileSync(tsconfig, JSON.stringify({ compilerOptions, files: entryPoints }))
  const app = await Application.bootstrapWithPlugins({
    plugin: ['typedoc-plugin-markdown', 'typedoc-vitepress-theme'].map((name) => import.meta.resolve(name)),
    name: 'API reference',
    entryPoints,
    tsconfig,
    out: join(folder, 'api'),
    docsRoot: folder,
    readme: fileURLToPath(new URL('reference.md', import.meta.url)),
    mergeReadme: true,
    logLevel: 'Warn',
    skipErrorChecking: true,
    disableSources: true,
    excludeExternals: true,
    excludeProtected: true,
    sort: ['source-order'],
    groupOrder: [...Object.keys(TOPICS), 'Classes', 'Functions', 'Constructors', 'Properties', '*'],
    indexFormat: 'table',
    sortEntryPoints: false,
    validation: { notExported: false, invalidLink: true, notDocumented: true },
    requiredToBeDocumented: ['Function', 'Class', 'Interface', 'TypeAlias', 'Variable', 'Method', 'Accessor'],
    jsDocCompatibility: { defaultTag: false },
    navigation: { includeFolders: false, includeGroups: true },
    expandParameters: true,
    useCodeBlocks: true,
    hideBreadcrumbs: true,
    parametersFormat: 'table',
    typeDeclarationFormat: 'table',
    tableColumnSettings: { hideSources: true, hideInherited: true, hideModifiers: true, hideOverrides: true },
  } as TypeDocOptions)
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const module of project.children ?? []) {
      if (module.name === 'index') assignTopics(module)
      // This entry point repeats every export of `tabkeeper`, which would bury its own.
      if (module.name === 'service-worker')
        for (const repeated of module.children?.filter((one) => one.isReference()) ?? [])
          project.removeReflection(repeated)
      module.name = importOf(module.name)
    }
  })
  const project = await app.convert()
  if (project !== undefined) {
    app.validate(project)
    await app.generateOutputs(project)
    splitKeeperPage(join(folder, 'api'))
  }
  if (project === undefined || app.logger.hasErrors() || app.logger.hasWarnings())
    throw new Error('TypeDoc has reported the problems above.')
}
