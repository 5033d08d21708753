import { readdirSync } from 'node:fs'

export const top: URL = new URL('../..', import.meta.url)

const guides = (...names: string[]): string[] => names.map((name) => `docs/guides/${name}.md`)
const reference = (...names: string[]): string[] => names.map((name) => `docs/reference/${name}.md`)

/** The folders of the examples that are pages. */
export const EXAMPLES: readonly string[] = readdirSync(new URL('examples', top), { recursive: true, encoding: 'utf8' })
  .flatMap((path) => /^([\w-]+)[/\\]index\.html$/.exec(path)?.[1] ?? [])
  .sort()

/** The reference, by subject. */
export const REFERENCE: Readonly<Record<string, readonly string[]>> = {
  General: reference('concepts', 'limits', 'errors', 'cli'),
  Work: reference('jobs', 'tasks', 'retries', 'files', 'guests'),
  Coordination: reference('recipes', 'channels', 'web-locks', 'tabs'),
  Devices: reference('devices', 'offline', 'node-devices', 'gateways'),
  'In your application': reference('frameworks', 'testing'),
  'In production': [...reference('hosting', 'security', 'disasters'), 'docs/benchmarks.md', 'CHANGELOG.md'],
}

/** The manual's table of contents: its sections with their documents, in the order of reading. */
export const CONTENTS: Readonly<Record<string, readonly string[]>> = {
  Start: ['README.md', 'examples/README.md'],
  Guides: [
    ...guides('tutorial', 'jobs', 'api', 'reuse', 'tasks', 'typescript', 'engines', 'devices', 'node-devices'),
    ...guides('data', 'tabs', 'outbox', 'service-workers', 'react', 'stores', 'board', 'troubleshooting'),
  ],
  Reference: Object.values(REFERENCE).flat(),
  Internals: [
    ...['architecture', 'protocol', 'decisions/README', 'testing', 'dependencies'].map((name) => `docs/${name}.md`),
    'test/simulation/README.md',
    'demo/README.md',
    'CONTRIBUTING.md',
    'SECURITY.md',
  ],
}
