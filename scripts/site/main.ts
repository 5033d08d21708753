// Adds the manual, the API reference and the examples to the built demo:
// `node scripts/site/main.ts FOLDER [SIGNALING-SERVER]`. scripts/demo.ts calls it.
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vitepress'
import { CONTENTS, REFERENCE } from './contents.ts'
import { buildExamples } from './examples.ts'
import { pageOf, writePages } from './pages.ts'
import { writeReference } from './reference.ts'

const here = fileURLToPath(new URL('.', import.meta.url))
const [into = 'dist-demo', signal] = process.argv.slice(2)

function sidebarOf(pages: string): object {
  const entry = (document: string): object => {
    const heading = /^# (.*)/m.exec(readFileSync(join(pages, pageOf(document)), 'utf8'))?.[1] ?? document
    return {
      text: document === 'README.md' ? 'Overview' : heading.replace(/: .*/, ''),
      link: `/${pageOf(document)}`,
    }
  }
  const subjects = Object.entries(REFERENCE).map(([text, documents]) => ({
    text,
    collapsed: true,
    items: documents.map(entry),
  }))
  const sections = Object.entries(CONTENTS).map(([text, documents]) => ({
    text,
    collapsed: text === 'Internals',
    items: text === 'Reference' ? [{ text: 'API reference', link: '/api/' }, ...subjects] : documents.map(entry),
  }))
  return { '/api/': JSON.parse(readFileSync(join(pages, 'api/typedoc-sidebar.json'), 'utf8')), '/': sections }
}

// The sources lie below the project, where VitePress finds its packages.
mkdirSync(join(here, '.cache'), { recursive: true })
const work = mkdtempSync(join(here, '.cache/site-'))
try {
  const pages = join(work, 'pages')
  await writeReference(pages, work)
  writePages(pages)
  cpSync(join(here, 'vitepress'), join(pages, '.vitepress'), { recursive: true })
  writeFileSync(join(pages, '.vitepress/sidebar.json'), JSON.stringify(sidebarOf(pages)))
  await build(pages, { outDir: resolve(into, 'manual') })
  await buildExamples(resolve(into, 'examples'), signal)
} finally {
  rmSync(work, { recursive: true, force: true })
}
