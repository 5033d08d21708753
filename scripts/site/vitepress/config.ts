import { readFileSync } from 'node:fs'
import { defineConfig } from 'vitepress'

/** Derives the anchor of a heading as GitHub does, so that one link works in both places. */
const slugify = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replace(/\s/g, '-')

export default defineConfig({
  title: 'Tabkeeper',
  description: 'ZooKeeper for browser tabs',
  // Relative URLs let any host serve the site from any path.
  base: './',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: { anchor: { slugify }, attrs: false, languageAlias: { conf: 'ini' } },
  vite: { logLevel: 'warn' },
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
    search: { provider: 'local', options: { detailedView: true } },
  },
})
