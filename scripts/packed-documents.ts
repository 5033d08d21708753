import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/**
 * Rewrites the Markdown of an unpacked package, so that nothing refers to a file that only the
 * repository has. Such a link becomes its text, and such a picture is removed.
 */
export function unlinkMissing(folder: string): void {
  const documents = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.md'))
  for (const document of documents.map((name) => join(folder, name))) {
    const isMissing = (target: string): boolean =>
      !/^(https?:|#)/.test(target) && !existsSync(join(dirname(document), target.replace(/#.*/, '')))
    const rewrite = (prose: string): string =>
      prose
        .replace(/<picture>.*?\bsrc="([^"]+)".*?<\/picture>\n/gs, (picture, source) =>
          isMissing(source) ? '' : picture,
        )
        .replace(/(!?)\[([^\]]*)\]\(([^)\s]+)\)/g, (link, isImage, text, target) =>
          isMissing(target) ? (isImage ? '' : text) : link,
        )
    // The odd parts are code blocks.
    const parts = readFileSync(document, 'utf8').split(/(^```.*?^```$)/ms)
    writeFileSync(document, parts.map((part, at) => (at % 2 === 0 ? rewrite(part) : part)).join(''))
  }
}
