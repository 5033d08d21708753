import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { unlinkMissing } from '../packed-documents.ts'
import { CONTENTS, EXAMPLES, top } from './contents.ts'

const from = (path: string): string => fileURLToPath(new URL(path, top))
const markdownIn = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.md'))

/** The path of a document on the site, where a folder's README is its index. */
export const pageOf = (document: string): string => document.replace(/README\.md$/, 'index.md')

/** Returns a page with the source of an example, and a link that runs it. */
function examplePage(name: string): string {
  const files = readdirSync(from(`examples/${name}`)).sort((a, b) => +a.endsWith('.html') - +b.endsWith('.html'))
  const sources = files.map((file) => {
    const source = readFileSync(from(`examples/${name}/${file}`), 'utf8')
    return `## ${file}\n\n\`\`\`${extname(file).slice(1)}\n${source}\`\`\`\n`
  })
  const run = `<p><a href="../../../examples/${name}/index.html" target="_blank">Run this example</a></p>\n`
  return [`# Example: ${name}\n`, ...(EXAMPLES.includes(name) ? [run] : []), ...sources].join('\n')
}

/** Adapts what GitHub renders to VitePress: links to folders and READMEs. */
function adapt(text: string, folder: string): string {
  return (
    text
      // Elsewhere, a link to the reference leads to the section that says how to build it.
      .replace(/\([./\w]*demo\/README\.md#the-api-reference\)/g, '(/api/index.md)')
      .replace(/\]\((?!https?:|#)([^)#\s]+)/g, (link, target: string) => {
        if (target.endsWith('README.md')) return `](${pageOf(target)}`
        return existsSync(join(folder, target, 'index.md')) ? `](${target}/index.md` : link
      })
  )
}

/** Copies the documents into `folder` as the site's sources. Links to source files become text. */
export function writePages(folder: string): void {
  for (const path of ['docs', ...Object.values(CONTENTS).flat()]) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    cpSync(from(path), join(folder, path), { recursive: true, filter: (source) => !source.includes('api-report') })
  }
  for (const name of [...EXAMPLES, 'cloudflare', 'common']) {
    mkdirSync(join(folder, 'examples', name))
    writeFileSync(join(folder, 'examples', name, 'index.md'), examplePage(name))
  }
  unlinkMissing(folder)
  for (const document of markdownIn(folder)) renameSync(join(folder, document), join(folder, pageOf(document)))
  for (const path of markdownIn(folder).map((document) => join(folder, document)))
    writeFileSync(path, adapt(readFileSync(path, 'utf8'), dirname(path)))
}
