// Gives browser tests the builds of earlier releases.
import { test } from '@playwright/test'
import { builtFile, HAS_HISTORY, NO_HISTORY } from '../fixtures/releases/built.ts'
import { pageOf, type Release } from '../fixtures/releases/releases.ts'

/** Skips the running test if earlier releases cannot be built. */
export function skipWithoutHistory(): void {
  test.info().skip(!HAS_HISTORY, NO_HISTORY)
}

/**
 * Returns the path of a page whose `window.tabkeeper` is that release, or skips the running test.
 * It builds the release first, because a navigation would time out meanwhile.
 */
export function releasedPage(release: Release): string {
  skipWithoutHistory()
  builtFile(release, 'page')
  return pageOf(release)
}
