import { readFileSync } from 'node:fs'
import { renderMermaidSVG } from 'beautiful-mermaid'
import { defineConfig, type MarkdownRenderer, type Plugin } from 'vitepress'

/** Derives the anchor of a heading as GitHub does, so that one link works in both places. */
const slugify = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replace(/\s/g, '-')

/** Renders Mermaid blocks as SVG at build time, in the colours of the page. */
function drawDiagrams({ renderer: { rules } }: MarkdownRenderer): void {
  const { fence } = rules
  rules.fence = (tokens, at, ...rest) => {
    const token = tokens[at]
    if (token?.info !== 'mermaid') return fence?.(tokens, at, ...rest) ?? ''
    const svg = renderMermaidSVG(token.content, {
      bg: 'var(--vp-c-bg)',
      fg: 'var(--vp-c-text-1)',
      muted: 'var(--vp-c-text-1)',
      font: 'Arial',
    })
    // The SVG imports a font from another host, which the site must not contact.
    const html = JSON.stringify(svg.replace(/@import url\(.*?\);/g, ''))
    return `<div class="diagram" v-html="${html.replaceAll('&', '&amp;').replaceAll('"', '&quot;')}"></div>`
  }
}

/**
 * Corrects the ARIA roles of VitePress's search. Its dialog claims to be a button, its options
 * contain links, and the links' labels differ from their text. So each link becomes the option.
 */
const accessibleSearch: Plugin = {
  name: 'tabkeeper:accessible-search',
  enforce: 'pre',
  transform(code, id) {
    if (!id.endsWith('VPLocalSearchBox.vue')) return null
    return code
      .replace(/role="button".*?aria-haspopup="listbox"/s, 'role="dialog" aria-modal="true"')
      .replace(/(:id="'localsearch-item-.*?role="option")(\s*>\s*<a)/s, 'role="none"$2 $1')
      .replace(/:aria-label="\[\.\.\.p\.titles.*/, '')
  },
}

// biome-ignore lint/style/noDefaultExport: VitePress reads the default export.
export default defineConfig({
  title: 'Tabkeeper',
  description: 'One job on all your browser tabs and devices',
  // Relative URLs let any host serve the site from any path.
  base: './',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: {
    anchor: { slugify },
    attrs: false,
    config: drawDiagrams,
    languageAlias: { conf: 'ini' },
    // On a busy machine, Shiki would give up on a line after 500 ms, and colour it wrongly.
    codeTransformers: [{ preprocess: (_, options) => void Object.assign(options, { tokenizeTimeLimit: 0 }) }],
  },
  vite: { plugins: [accessibleSearch], logLevel: 'warn', build: { chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/', activeMatch: '^/(?!api/|examples/)' },
      { text: 'API', link: '/api/', activeMatch: '^/api/' },
      { text: 'Examples', link: '/examples/', activeMatch: '^/examples/' },
      { text: 'Demo', link: '/../index.html', target: '_self' },
    ],
    // main.ts writes this file next to its copy of the configuration.
    sidebar: JSON.parse(readFileSync(new URL('sidebar.json', import.meta.url), 'utf8')),
    outline: [2, 3],
    notFound: {
      quote: 'The manual has no page at that address. The search may find its subject.',
      linkText: 'Go to the overview',
      linkLabel: 'Go to the overview',
    },
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          // A singular finds its plural as an exact match, so that "lock" finds "Locks" first.
          options: { processTerm: (term: string) => term.toLowerCase().replace(/(?<=..[^s])s$/, '') },
          searchOptions: {
            // The guides and the reference rank above the generated API pages and the internals.
            boostDocument: (id: string) => (id.includes('/guides/') || id.includes('/reference/') ? 3 : 1),
          },
        },
      },
    },
  },
})
