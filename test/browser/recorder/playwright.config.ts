import { defineConfig } from '@playwright/test'
import config from '../../../playwright.config.ts'

export default defineConfig({
  ...config,
  testDir: '.',
  testMatch: 'scenes.ts',
  outputDir: '../../../out/recorder',
  reporter: 'list',
  projects: [{ name: process.env['RECORDED_RELEASE'] ?? '' }],
})
