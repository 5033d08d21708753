import { expect, test } from 'vitest'
import { runCommand } from '../../../src/node/commands.ts'
import { usage } from '../../../src/node/usage.ts'

test.each([
  [['gateway', '--lisen', '127.0.0.1:0'], '--lisen', 'did you mean --listen?'],
  [['signal', '--connections-per-adress=5'], '--connections-per-adress', 'did you mean --connections-per-address?'],
  [['proxy', '-x'], '-x', 'there are --listen, --zookeeper'],
  [['shell', '--sever', 'ls'], '--sever', 'did you mean --server?'],
])('%j: an unknown flag is refused, with a suggestion if a similar one exists', async (args, path, hint) => {
  await expect(runCommand(args)).rejects.toMatchObject({
    code: 'BadArguments',
    path,
    message: expect.stringContaining(hint),
  })
})

test.each(['gateway', 'proxy', 'signal', 'shell'])(
  'the help of %s lists all of its options, and no others',
  async (name) => {
    const refusal = await runCommand([name, '--zzzzzzzzzzzz', 'ls']).then(
      () => '',
      ({ message }: Error) => message,
    )
    const known = refusal.match(/--[a-z-]+/g)?.filter((option) => !option.startsWith('--zzz')) ?? []
    expect(known).not.toEqual([])
    const shown = usage(name).match(/--[a-z]+[a-z-]*/g)
    expect([...new Set(shown)].sort()).toEqual(known.sort())
  },
)

test('the help without a command lists all commands', () => {
  for (const name of ['gateway', 'proxy', 'signal', 'shell']) expect(usage()).toContain(`\n  ${name} `)
})
