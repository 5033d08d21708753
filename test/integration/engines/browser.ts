/** What the stories need of a browser. */
export interface Browser {
  /** As the browser tells it. */
  readonly version: string
  tab(): Promise<Tab>
  /** Ends the browser as a user does. What it stored stays. */
  close(): Promise<void>
}

/** A tab. Each call that loads a page resolves when that has loaded. */
export interface Tab {
  goto(url: string): Promise<void>
  reload(): Promise<void>
  back(): Promise<void>
  /** Runs a script, and resolves with what it resolves with: a JSON value. */
  run(script: string): Promise<unknown>
  close(): Promise<void>
}
