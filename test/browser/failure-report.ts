// Prints the state of a failed test's pages, because a rare failure may not happen a second time.
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrowserContext, Page, TestInfo } from '@playwright/test'

/** How long a page or its worker may take to answer, in milliseconds. */
const ANSWER_WITHIN = 3000

/** Returns the answer as JSON, or the reason why there is none. */
const describe = (answer: Promise<unknown>): Promise<string> =>
  Promise.race([
    answer.then((value) => JSON.stringify(value), String),
    sleep(ANSWER_WITHIN, 'no answer', { ref: false }),
  ])

/** The page and its replica are asked separately, so that the report shows which of them hangs. */
async function stateOf(page: Page): Promise<string> {
  const ofPage = page.evaluate(() => ({ state: window.keeper?.state, notices: window.notices }))
  const ofReplica = page.evaluate(async () => {
    if (window.keeper === undefined) return null
    const { replica, role, leader, voters, zxid, sessions } = await window.keeper.inspect()
    return { replica, role, leader, voters, zxid, sessions }
  })
  // The library reports stalled tasks and files as warnings, which do not fail a test.
  const warnings = page
    .consoleMessages()
    .then((all) => all.filter((one) => one.type() === 'warning').map((one) => one.text()))
  const states = await Promise.all([ofPage, ofReplica, warnings].map(describe))
  return ['page', 'replica', 'warnings'].map((label, i) => `${label}: ${states[i]}`).join('\n')
}

/** If the test has failed, prints the state, notices, replica and warnings of each open page. */
export async function reportFailure(contexts: readonly BrowserContext[], testInfo: TestInfo): Promise<void> {
  if (testInfo.status === testInfo.expectedStatus) return
  const states = await Promise.all(contexts.flatMap((context) => context.pages()).map(stateOf))
  for (const [i, state] of states.entries()) console.log(`Open page ${i + 1} of "${testInfo.title}":\n${state}`)
}
