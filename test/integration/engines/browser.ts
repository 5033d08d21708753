/** What the stories need of a browser. */
export interface Browser {
  /** As the browser tells it. */
  readonly version: string
  /** The id of its main process. */
  readonly pid: number
  /** Is called with each line that a page writes to its console. */
  onlog: (line: string) => void
  /** Kills all of its processes together. */
  kill(): Promise<void>
  tab(): Promise<Tab>
  /** Ends the browser as a user does. What it stored stays. */
  close(): Promise<void>
}

/** A tab. Each call that loads a page resolves when that has loaded. */
export interface Tab {
  goto(url: string): Promise<void>
  reload(): Promise<void>
  back(): Promise<void>
  /** Brings it to the front, which hides the other tabs. */
  show?(): Promise<void>
  /** Freezes or resumes its page. Only Chromium can. */
  readonly setLifecycle?: ((state: 'frozen' | 'active') => Promise<void>) | undefined
  /** Runs a script, and resolves with what it resolves with: a JSON value. */
  run(script: string): Promise<unknown>
  close(): Promise<void>
}
