// Reads the JSON reports of the test runners.
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { JSONReport, JSONReportSpec, JSONReportSuite } from '@playwright/test/reporter'
import type { JsonTestResults } from 'vitest/node'

export type Runner = 'vitest' | 'playwright'

export interface Tests {
  readonly passed: number
  readonly skipped: number
  /** One line for each test that has failed. */
  readonly failed: readonly string[]
}

/** Returns the beginning of an error message, on one line and without colours. */
export const inShort = (message: string | undefined): string =>
  stripVTControlCharacters(message ?? 'no error given')
    .replace(/\s+/g, ' ')
    .trim()
    .slice(0, 300)

function ofPlaywright({ stats, suites }: JSONReport): Tests {
  const all = (suite: JSONReportSuite): JSONReportSpec[] => [...suite.specs, ...(suite.suites ?? []).flatMap(all)]
  const failed = suites
    .flatMap(all)
    .filter((spec) => !spec.ok)
    .map((spec) => {
      const errors = spec.tests.flatMap((test) => test.results.flatMap((result) => result.errors))
      return `${spec.file}:${spec.line} ${spec.title}: ${inShort(errors[0]?.message)}`
    })
  return { passed: stats.expected, skipped: stats.skipped + stats.flaky, failed }
}

function ofVitest(report: JsonTestResults, tagsFilter: string | undefined): Tests {
  const failed = report.testResults.flatMap(({ name, status, message, assertionResults }) => {
    const file = relative('.', name)
    // A file that could not be loaded has no tests.
    if (status === 'failed' && assertionResults.length === 0) return [`${file}: ${inShort(message)}`]
    return assertionResults
      .filter((test) => test.status === 'failed')
      .map((test) => `${file} ${test.fullName}: ${inShort(test.failureMessages?.[0])}`)
  })
  // Vitest also reports the tests that the filter leaves to another stage as skipped.
  const isSelected = (tags: readonly string[]): boolean =>
    tagsFilter === undefined || tags.includes(tagsFilter.replace('!', '')) !== tagsFilter.startsWith('!')
  const skipped = report.testResults
    .flatMap(({ assertionResults }) => assertionResults)
    .filter(({ status, tags }) => status !== 'passed' && status !== 'failed' && isSelected(tags))
  return { passed: report.numPassedTests, skipped: skipped.length, failed }
}

/** Reads the report that a stage with this command has written. */
export function readReport(runner: Runner, file: string, command: readonly string[]): Tests {
  const report = JSON.parse(readFileSync(file, 'utf8'))
  const tagsFilter = command.find((_, index) => command[index - 1] === '--tagsFilter')
  return runner === 'vitest' ? ofVitest(report, tagsFilter) : ofPlaywright(report)
}
