import { expect, onTestFinished, test } from 'vitest'
import { Command } from './command.ts'

/** Keeps the process alive, as node-datachannel sometimes does after a connection has closed. */
const LEAK = { NODE_OPTIONS: '--import=data:text/javascript,setInterval(()=>{},1000)' }

test.each([
  [['--help'], 0, /^usage: tabkeeper <command>/],
  [['nothing'], 2, /is no command/],
])('tabkeeper %s exits with its code and its output although a handle has leaked', async (args, code, output) => {
  const command = new Command(args, { env: LEAK })
  onTestFinished(() => command.kill('SIGKILL'))
  expect(await command.exit).toEqual([code, null])
  expect(command.output).toMatch(output)
})
