import { readdirSync } from 'node:fs'

export const top: URL = new URL('../..', import.meta.url)

const guides = (...names: string[]): string[] => names.map((name) => `docs/guides/${name}.md`)

/** The folders of the examples that are pages. */
export const EXAMPLES: readonly string[] = readdirSync(new URL('examples', top), { recursive: true, encoding: 'utf8' })
  .flatMap((path) => /^([\w-]+)[/\\]index\.html$/.exec(path)?.[1] ?? [])
  .sort()

/** The manual's table of contents: its sections with their documents, in the order of reading. */
export const CONTENTS: Readonly<Record<string, readonly string[]>> = {
  Start: ['README.md', ...guides('tutorial', 'concepts'), 'examples/README.md'],
  Work: guides('tasks', 'jobs', 'engines', 'files', 'outbox', 'schedules', 'guests'),
  Coordination: guides('data', 'recipes', 'tabs', 'channels'),
  Devices: guides('devices', 'offline', 'hosting', 'thin-clients', 'node-devices', 'gateways', 'security'),
  'In your application': guides('frameworks', 'react', 'testing', 'inspector'),
  Reference: [
    ...guides('task-reference', 'cli', 'limits', 'troubleshooting', 'disasters', 'upgrading'),
    'docs/benchmarks.md',
  ],
  Internals: [
    ...['architecture', 'protocol', 'decisions/README', 'testing', 'simulation'].map((name) => `docs/${name}.md`),
    ...['promises', 'known-bugs', 'dependencies', 'demo'].map((name) => `docs/${name}.md`),
    'CONTRIBUTING.md',
    'SECURITY.md',
  ],
}

/** The guides of earlier releases that have another name now, each with the guide that has its text. */
export const MOVED_GUIDES: Readonly<Record<string, string>> = {
  deployment: 'devices#choose-a-deployment',
  errors: 'troubleshooting#errors',
  node: 'gateways',
  places: 'frameworks#where-a-keeper-can-be-opened',
  signaling: 'devices',
  talking: 'channels',
  turn: 'hosting#turn-servers',
  waiting: 'troubleshooting',
  'web-locks': 'recipes#locks',
}
