// @module-tag full
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { runCommand } from '../../../src/node/commands.ts'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { parseAddress, parseAddresses } from '../../../src/node/net/address.ts'
import { runShell } from '../../../src/node/shell/shell.ts'
import { tokenize } from '../../../src/node/shell/tokenize.ts'

const data = mkdtempSync(join(tmpdir(), 'tabkeeper-shell-'))
let gateway: Gateway
beforeAll(async () => {
  gateway = await Gateway.start({ listen: { host: '127.0.0.1', port: 0 }, data })
})
afterAll(async () => {
  await gateway.close()
  rmSync(data, { recursive: true, force: true })
})

async function shell(lines: string[], command: string[] = []) {
  const output = new PassThrough()
  let text = ''
  output.on('data', (chunk) => {
    text += chunk
  })
  const input = Readable.from(lines.map((line) => `${line}\n`))
  const notices: string[] = []
  const notice = (message: string) => notices.push(message)
  const code = await runShell({ server: gateway.address, command, input, output, notice })
  return { code, lines: text.split('\n').slice(0, -1), notices }
}

describe('the shell', () => {
  test('runs its commands in order, and prints the events of watches', async () => {
    const { code, lines } = await shell([
      'create /a "two words"',
      'get -w /a',
      'set /a x',
      'create -s -e /a/s-',
      'ls -R /a',
      'getAcl /a',
      'getEphemerals',
      'deleteall /a',
      'quit',
      'ls /',
    ])
    expect(lines.filter((line) => !line.startsWith('WATCH'))).toEqual([
      'Created /a',
      'two words',
      'Created /a/s-0000000000',
      '/a',
      '/a/s-0000000000',
      "'world,'anyone",
      ': cdrwa',
      '[/a/s-0000000000]',
    ])
    expect(lines).toContain('WATCH NodeDataChanged /a')
    expect(code).toBe(0)
  })

  test('prints the events of a persistent watch until it ends, without an error at the end', async () => {
    const { code, lines } = await shell(['create /w', 'watch -r /w', 'create /w/a', 'delete /w/a', 'delete /w', 'quit'])
    expect(lines.filter((line) => !line.startsWith('Created'))).toEqual([
      'WATCH NodeCreated /w/a',
      'WATCH NodeDeleted /w/a',
      'WATCH NodeDeleted /w',
    ])
    expect(code).toBe(0)
  })

  test('prints errors, continues, and exits with code 1', async () => {
    const { code, lines } = await shell(['get /nothing', 'foo', 'get', 'get -z /', 'get "', 'setAcl / x', 'ls /'])
    expect(lines).toEqual([
      'NoNode: /nothing',
      'there is no command foo; try help',
      'usage: get [-s] [-w] path',
      "Unknown option '-z'; usage: get [-s] [-w] path",
      'a " is not closed',
      'acl must be scheme:id:perms with perms of cdrwa, not x',
      '[zookeeper]',
    ])
    expect(code).toBe(1)
  })

  test('accepts the options of recursive commands as zkCli does, and warns if one has no effect', async () => {
    const { code, lines, notices } = await shell([
      'create /r',
      'create /r/a',
      'create /r/b',
      'setAcl /r/a world:anyone:cdrwa',
      'setAcl /r/b world:anyone:cdrwa',
      'setAcl -R -s -v 0 /r world:anyone:cdra',
      'getAcl /r',
      'getAcl /r/a',
      'setAcl -R /r world:anyone:cdrwa',
      'ls -R -w -s /r',
      'create /r/a/x',
      'deleteall /r',
    ])
    expect(lines.filter((line) => !/^(WATCH|Created) /.test(line))).toEqual([
      'BadVersion: /r/a',
      'BadVersion: /r/b',
      "'world,'anyone",
      ': cdra',
      "'world,'anyone",
      ': cdrwa',
      '/r',
      '/r/a',
      '/r/b',
    ])
    expect(lines).toContain('WATCH NodeChildrenChanged /r/a')
    expect(notices).toEqual(['-s shows nothing with -R', '-s shows nothing with -R'])
    expect(code).toBe(1)
  })

  test('reports an error for a recursive command on a znode that does not exist', async () => {
    const { code, lines } = await shell(['ls -R /nope', 'deleteall /nope', 'setAcl -R /nope world:anyone:r'])
    expect(lines).toEqual(['NoNode: /nope', 'NoNode: /nope', 'NoNode: /nope'])
    expect(code).toBe(1)
  })

  test('ends, and stops reading its input, if the session is lost during a command', async () => {
    const other = await Gateway.start({ listen: { host: '127.0.0.1', port: 0 }, data: join(data, 'other') })
    const input = new PassThrough()
    const output = new PassThrough()
    let text = ''
    output.on('data', (chunk) => {
      text += chunk
    })
    const ended = runShell({ server: other.address, timeout: 2000, command: [], input, output })
    input.write('create /here\n')
    await expect.poll(() => text).toContain('Created /here')
    await other.close()
    input.write('get /here\n')
    expect(await ended).toBe(1)
    // An input stream that still flows would keep the process alive.
    expect(input.isPaused()).toBe(true)
  })

  test('prints its help without a server', async () => {
    const output = new PassThrough()
    const server = { host: '127.0.0.1', port: 1 }
    expect(await runShell({ server, command: ['help'], input: Readable.from([]), output })).toBe(0)
    expect(String(output.read())).toContain('  ls [-s] [-w] [-R] path\n')
  })

  test('reports immediately why it has no session yet, and again when it gives up', async () => {
    const patience = vi.spyOn(AbortSignal, 'timeout').mockImplementation(() => {
      const end = new AbortController()
      setTimeout(() => end.abort(), 1500)
      return end.signal
    })
    const reported: string[] = []
    const started = runShell({
      server: { host: '127.0.0.1', port: 1 },
      command: ['ls', '/'],
      input: Readable.from([]),
      output: new PassThrough(),
      notice: (message) => reported.push(message),
    })
    await expect(started).rejects.toMatchObject({ message: expect.stringMatching(/127\.0\.0\.1:1: .*ECONNREFUSED/) })
    expect(reported).toEqual([expect.stringContaining('ECONNREFUSED')])
    patience.mockRestore()
  })

  test('runs a single command given as arguments', async () => {
    expect(await shell([], ['ls', '/'])).toEqual({ code: 0, lines: ['[zookeeper]'], notices: [] })
    await expect(shell([], ['get', '/nothing'])).rejects.toMatchObject({ code: 'NoNode' })
  })
})

test.each([
  ['a b', ['a', 'b']],
  ['  a\t"b c" ', ['a', 'b c']],
  [`'a "b' "" c\\ d`, ['a "b', '', 'c d']],
  ['', []],
  ['set /x {"theme":"dark"}', ['set', '/x', '{"theme":"dark"}']],
  ["C:\\Users\\ann it's", ['C:\\Users\\ann', "it's"]],
  ['"a \\"b\\""', ['a "b"']],
])('splits %j into words', (line, words) => {
  expect(tokenize(line)).toEqual(words)
})

describe('the input of the shell', () => {
  const run = (...chunks: Uint8Array[]): Promise<number> =>
    runShell({ server: gateway.address, command: [], input: Readable.from(chunks), output: new PassThrough() })

  test.each([
    ['Windows-1252', Buffer.from('create /garbled Grüße\r\n', 'latin1')],
    ['UTF-16', Buffer.from('\ufeffcreate /garbled\r\n', 'utf16le')],
    ['UTF-8 that ends within a character', Buffer.from('create /garbled ü').subarray(0, -1)],
  ])('is refused in %s, and stores nothing', async (_, bytes) => {
    await expect(run(bytes)).rejects.toMatchObject({ code: 'BadArguments', message: expect.stringContaining('UTF-8') })
    await expect(shell([], ['get', '/garbled'])).rejects.toMatchObject({ code: 'NoNode' })
  })

  test('may have a byte order mark, and characters that span chunks', async () => {
    expect(await run(...[...Buffer.from('\ufeffcreate /whole Grüße\r\n')].map((byte) => Uint8Array.of(byte)))).toBe(0)
    expect((await shell(['get /whole', 'delete /whole'])).lines).toEqual(['Grüße'])
  })

  test('is in raw mode while a terminal is read', async () => {
    const input = Object.assign(new PassThrough().end('quit\r'), { isTTY: true, setRawMode: vi.fn() })
    expect(await runShell({ server: gateway.address, command: [], input, output: new PassThrough() })).toBe(0)
    expect(input.setRawMode.mock.calls).toEqual([[true], [false]])
  })
})

test('parses addresses', () => {
  expect(parseAddress('localhost:1', '--x')).toEqual({ host: 'localhost', port: 1 })
  expect(parseAddress('[::1]:2', '--x')).toEqual({ host: '::1', port: 2 })
  expect(parseAddresses('a, b:3', '--x', 2181)).toEqual([
    { host: 'a', port: 2181 },
    { host: 'b', port: 3 },
  ])
})

test.each([
  ['gateway', '--help'],
  ['proxy', '-h'],
  ['signal', '--listen', '127.0.0.1:0', '--help'],
  ['shell', '-h'],
  ['shell', '--help'],
])('%s %s prints the usage of this command', async (...args) => {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
  try {
    expect(await runCommand(args)).toBe(0)
    expect(write.mock.calls.join()).toMatch(new RegExp(`^usage: tabkeeper ${args[0]} `))
  } finally {
    write.mockRestore()
  }
})

test.each([
  [['frobnicate'], 'frobnicate is no command'],
  [['gateway', '--data', data], '--listen is missing'],
  [['gateway', '--listen', '127.0.0.1:0'], '--data is missing'],
  [['gateway', '--listen', 'nowhere', '--data', data], '--listen must be host:port'],
  [['gateway', '--listen', '127.0.0.1:99999', '--data', data], '--listen must be host:port'],
  [['gateway', '--lisen', 'x'], '--lisen is unknown'],
  [
    ['gateway', '--listen', '127.0.0.1:0', '--data', data, '--ensemble', 'a', '--secret', 'b', '--signal', 'ws://'],
    'signal must be',
  ],
  [['gateway', '--listen', '127.0.0.1:0', '--data', data, '--super', 'me'], '--super must be'],
  [['proxy', '--listen', '127.0.0.1:0'], '--zookeeper is missing'],
  [['proxy', '--listen', '127.0.0.1:0', '--zookeeper', 'a:b'], '--zookeeper must be'],
  [['proxy', '--listen', '127.0.0.1:0', '--zookeeper', 'a:1', '--frame-bytes', '-1'], '--frame-bytes'],
  [['shell', 'create', '/a', 'Gr\ufffde'], 'not UTF-8'],
  [['shell', '--timeout', 'soon', 'ls', '/'], '--timeout must be'],
])('the command %j is refused with an error that names what is wrong', async (args, message) => {
  await expect(runCommand(args)).rejects.toMatchObject({
    code: 'BadArguments',
    message: expect.stringContaining(message),
  })
})
