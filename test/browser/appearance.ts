import { expect, type Page, type TestInfo } from '@playwright/test'
import axe from 'axe-core'

/**
 * Checks that the page fits a phone and a laptop, light and dark, and that axe-core finds nothing.
 * Leaves the four screenshots in the test's output folder.
 */
export async function checkAppearance(page: Page, info: TestInfo): Promise<void> {
  await page.evaluate(axe.source)
  for (const width of [390, 1280])
    for (const colorScheme of ['dark', 'light'] as const) {
      const name = `${width}-${colorScheme}`
      await page.setViewportSize({ width, height: 800 })
      await page.emulateMedia({ colorScheme })
      await page.screenshot({ path: info.outputPath(`${name}.png`), fullPage: true })
      const violations = await page.evaluate<axe.Result[]>('axe.run({ iframes: false }).then((all) => all.violations)')
      const found = violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`))
      expect.soft(found, name).toEqual([])
      expect.soft(await page.evaluate(() => document.documentElement.scrollWidth), name).toBe(width)
    }
}
