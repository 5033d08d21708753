import { readFileSync } from 'node:fs'
import type { Plugin } from 'vite'

const PLACE = '<!-- demo/work.ts -->'

/** Puts demo/work.ts into the demo's page, highlighted and without its imports. */
export const shownCode = (): Plugin => ({
  name: 'tabkeeper:shown-code',
  async transformIndexHtml(html) {
    if (!html.includes(PLACE)) return html
    const { codeToHtml } = await import('shiki')
    const source = readFileSync(new URL('../demo/work.ts', import.meta.url), 'utf8').replaceAll('\r\n', '\n')
    const code = await codeToHtml(source.slice(source.indexOf('\n\n')).trim(), {
      lang: 'ts',
      themes: { light: 'github-light-high-contrast', dark: 'github-dark-default' },
      defaultColor: false,
      // On a busy machine, Shiki would give up on a line after 500 ms, and colour it wrongly.
      tokenizeTimeLimit: 0,
    })
    return html.replace(PLACE, () => code)
  },
})
