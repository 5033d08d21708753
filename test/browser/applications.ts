import type { AddressInfo } from 'node:net'
import { preview } from 'vite'
import { IS_PREBUILT } from '../fixtures/prebuilt.ts'
import { type BuildName, buildApplications, configOf } from './application-builds.ts'
import { test as base } from './fixtures.ts'

async function serveApplications(name: BuildName): Promise<string> {
  // Several stages need the applications, but only one needs the OCR example.
  const isBuilt = IS_PREBUILT && name === 'applications'
  const config = configOf(name, { isShared: isBuilt })
  if (!isBuilt) await buildApplications(config)
  const { httpServer } = await preview(config)
  const address = httpServer.address() as AddressInfo
  return `http://127.0.0.1:${address.port}`
}

/**
 * The server runs until this process ends. (A fixture of Playwright's worker would give these tests
 * a browser of their own.)
 */
let serving: Promise<string> | null = null
let servingOcr: Promise<string> | null = null

/**
 * `applications`: the address of a server of applications that import the library by its name.
 * Their React is the one for development, whose StrictMode runs effects twice.
 *
 * `ocrTool`: the address of the OCR example.
 */
export const test = base.extend<{ readonly applications: string; readonly ocrTool: string }>({
  applications: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from it which fixtures are needed
    async ({}, use) => {
      serving ??= serveApplications('applications')
      await use(await serving)
    },
    { timeout: 60_000 },
  ],
  ocrTool: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from it which fixtures are needed
    async ({}, use) => {
      servingOcr ??= serveApplications('ocr')
      await use(`${await servingOcr}/examples/ocr/`)
    },
    { timeout: 60_000 },
  ],
})
