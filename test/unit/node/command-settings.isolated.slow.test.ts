// What `proxy`, `gateway` and `work` make of typed settings, and servers of garbled environments.
// @module-tag full
import { spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { checkEnvironmentFiles } from '../../../src/node/environment.ts'
import { gatewayOptionsOf } from '../../../src/node/gateway/command.ts'
import { Gateway, WebSocketProxy } from '../../../src/node/index.ts'
import { proxyOptionsOf } from '../../../src/node/proxy/command.ts'
import { signalOptionsOf } from '../../../src/node/signal/commands.ts'
import { planOf } from '../../../src/node/work/work.ts'
import { CLI } from '../../fixtures/prebuilt.ts'
import { folder, group } from './node-devices.ts'
import { MODULE, owner } from './work-command.ts'

const APP = 'https://app.example.org'
const HERE = { host: '127.0.0.1', port: 0 }
const LISTEN = ['--listen', '127.0.0.1:0']

const refusal = (path: string, cause: RegExp): unknown =>
  expect.objectContaining({ code: 'BadArguments', path, message: expect.stringMatching(cause) })

describe('the proxy', () => {
  const read = (...args: string[]) => proxyOptionsOf([...LISTEN, '--zookeeper', 'a', ...args])

  test('starts only with origins or a token', async () => {
    expect(() => read()).toThrow(refusal('--origin', /or --token .* --origin '\*'/))
    expect(() => read('--token', '')).toThrow(refusal('--token', /empty/))
    const start = (more: object) => WebSocketProxy.start({ listen: HERE, zookeeper: [HERE], ...more })
    await expect(start({ token: undefined })).rejects.toEqual(refusal('origins', /or token .* origins: \['\*'\]/))
    await expect(start({ origins: [APP], token: ' ' })).rejects.toEqual(refusal('token', /empty/))
    for (const args of [
      ['--origin', '*'],
      ['--token', 'a'],
    ])
      await (await start(read(...args))).close()
  })

  test.each([`${APP},`, APP.toUpperCase(), `${APP}:443`, `${APP}/app/`, `"${APP}"\r`])(
    'reads the origin %j',
    (typed) => {
      expect(read('--origin', typed).origins).toEqual([APP])
    },
  )

  test('reads sizes and lists, and names the flag of a mistake', () => {
    expect(
      read('--token=a', '--frame-bytes=2MiB', '--bytes-per-second=unlimited', '--zookeeper=b:1, c\r'),
    ).toMatchObject({
      frameBytesMax: 2 ** 21,
      bytesPerSecond: Number.POSITIVE_INFINITY,
      zookeeper: [{ host: 'a', port: 2181 }, { host: 'b', port: 1 }, { host: 'c' }],
    })
    expect(() => read('--origin', 'app.example.org')).toThrow(refusal('--origin', /scheme/))
    expect(() => read('--token=a', '--frame-bytes=1.000')).toThrow(refusal('--frame-bytes', /thousands/))
  })
})

describe('the gateway', () => {
  const read = (env: object, ...args: string[]) =>
    gatewayOptionsOf([...LISTEN, '--data=unused', '--ensemble=app', '--signal=ws://a', ...args], env)
  const SECRET = { TABKEEPER_SECRET: 'open sesame' }

  test('reads places and lists', () => {
    expect(read(SECRET, '--data="my data"\r', '--signal=ws://b?token=1,2, ws://c\r', '--voters=5\r')).toMatchObject({
      data: 'my data',
      ensemble: { signal: ['ws://a', 'ws://b?token=1,2', 'ws://c'], voters: 5 },
    })
    expect(() => read(SECRET, '--data=~/data')).toThrow(refusal('--data', /shell/))
    expect(() => read(SECRET, '--data=postgres://db/notes')).toThrow(refusal('--data', /directory/))
  })

  test('reads a size', () => {
    expect(read(SECRET, '--tree-bytes=2GB').treeBytesMax).toBe(2e9)
    expect(read(SECRET, '--tree-bytes=unlimited').treeBytesMax).toBe(Number.POSITIVE_INFINITY)
    expect(() => read(SECRET, '--tree-bytes=1.5')).toThrow(refusal('--tree-bytes', /whole number/))
  })

  test('reads base64 with quotes and line breaks', () => {
    const secret = Buffer.alloc(64, 251)
    const typed = `"${secret.toString('base64').replace(/.{64}/, '$&\n')}"\r\n`
    expect(read({ TABKEEPER_SECRET_BYTES: typed }).ensemble?.secret).toEqual(secret)
    expect(() => read({ TABKEEPER_SECRET_BYTES: 'AAAA' })).toThrow(refusal('TABKEEPER_SECRET_BYTES', /has 3/))
  })

  test.each(['hunter2\r', 'hunter2\n', '"hunter2"'])('names the stray characters of %j', (typed) => {
    expect(() => read({ TABKEEPER_SECRET: typed })).toThrow(refusal('TABKEEPER_SECRET', /^(?!.*hunter2).*line end/))
    expect(() => read(SECRET, '--ensemble', typed)).toThrow(refusal('--ensemble', /line end/))
  })

  test.each([
    ['open\u00a0sesame', /no-break/],
    ['open sesame # ours', /comment/],
    ['Sesam \ufffdffne dich', /UTF-8/],
  ])('names what has garbled the password %j', (typed, cause) => {
    expect(() => read({ TABKEEPER_SECRET: typed })).toThrow(refusal('TABKEEPER_SECRET', cause))
  })

  test('names a misspelt variable of its own, and ignores all others', () => {
    expect(() => read({ TABKEEPER_SECERT: 'a' })).toThrow(refusal('TABKEEPER_SECERT', /mean TABKEEPER_SECRET\?/))
    expect(read({ ...SECRET, TABKEEPER_TOKN: 'a', TABKEEPER_KEEP: '' }).ensemble?.secret).toBe('open sesame')
  })

  test.skipIf(process.platform === 'win32')('opens a folder that was created with mistyped settings', async () => {
    const warnings = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
    onTestFinished(() => warnings.mockRestore())
    const data = join(folder(), 'data\r')
    const { signaling } = await group()
    const ensemble = { name: 'app', secret: '"quoted"\n', signal: signaling, create: 'always' } as const
    await (await Gateway.start({ listen: HERE, data, ensemble })).close()
    const args = [...LISTEN, '--data', data, '--ensemble=app', '--signal', ...signaling]
    await (await Gateway.start(gatewayOptionsOf(args, { TABKEEPER_SECRET: ensemble.secret }))).close()
    expect(existsSync(data.trim())).toBe(false)
    expect(warnings.mock.calls.join()).toMatch(/--data looks mistyped.*TABKEEPER_SECRET has quotes/s)
  })
})

test("`work` demands a queue with a member's link, and reads lists, times and places", async () => {
  const { links } = await owner()
  const read = (...args: string[]) => planOf([MODULE, ...args], { TABKEEPER_LINK: links.member, TABKEEPER_TOKN: 'a' })
  expect(() => read()).toThrow(refusal('--queue', /missing/))
  expect(() => read('--queue=')).toThrow(refusal('--queue', /missing/))
  expect(planOf([MODULE], { TABKEEPER_LINK: links.guest })).toMatchObject({ isGuest: true })
  expect(
    read('--queue=a,b', '--queue=a\r', '--grace=60', '--session-timeout=2min', '--slots="2"', '--data=d\r'),
  ).toMatchObject({ queues: ['a', 'b'], grace: 60_000, sessionTimeout: 120_000, slots: 2, data: 'd' })
  for (const mistake of ['--queue=*', '--grace=never', '--slots=1.5', '--tree-bytes=0', '--data=~/data'])
    expect(() => read('--queue=a', mistake)).toThrow(refusal(mistake.replace(/=.*/, ''), /./))
  expect(() => planOf([MODULE], { TABKEEPER_LNK: links.guest })).toThrow(refusal('TABKEEPER_LNK', /TABKEEPER_LINK/))
})

describe('a signaling server does not start without its token', () => {
  test.each([
    [{ '\ufffd\ufffdT': '' }, /UTF-8/],
    [{ TABKEPER_TOKEN: 'hunter2' }, /mean TABKEEPER_TOKEN/],
    [{ TAB_KEEPER_TOKEN: 'hunter2' }, /mean TABKEEPER_TOKEN/],
    [{ tabkeeper_token: 'hunter2' }, /mean TABKEEPER_TOKEN/],
    [{ 'set TABKEEPER_TOKEN': 'hunter2' }, /TABKEEPER_TOKEN=VALUE/],
    [{ 'TABKEEPER_TOKEN: hunter2\nPORT': '1' }, /TABKEEPER_TOKEN=VALUE/],
    [{ TABKEEPER_PATH: '/a TABKEEPER_TOKEN=hunter2' }, /contains TABKEEPER_TOKEN/],
  ])('if its environment is %j', (env, cause) => {
    expect(() => signalOptionsOf(LISTEN, env)).toThrow(cause)
    expect(() => signalOptionsOf(LISTEN, env)).not.toThrow('hunter2')
  })

  test('but ignores comments, and the variables of other programs', () => {
    const env = { ZOOKEEPER_DATA: 'a', VITE_TABKEEPER_TOKEN: 'a', ' \n# TABKEEPER_TOKEN': 'a' }
    expect(signalOptionsOf(LISTEN, env, expect.fail).token).toBeUndefined()
  })

  const FILE = 'NODE_ENV=production\r\nTABKEEPER_TOKEN=word\r\n'

  test.each([FILE, `\ufeff${FILE}`])('if its file is %j in UTF-16', async (text) => {
    const file = join(folder(), 'env')
    writeFileSync(file, text, 'utf16le')
    await expect(checkEnvironmentFiles(['--env-file', file])).rejects.toEqual(refusal(file, /UTF-8/))
    writeFileSync(file, text)
    await checkEnvironmentFiles(['--env-file', file], { TABKEEPER_TOKEN: 'word' })
  })

  /** Checks a file against the environment that Node really makes of it. */
  function checkFile(text: string): Promise<void> {
    const file = join(folder(), 'env')
    writeFileSync(file, text)
    const flag = `--env-file=${file}`
    const { stdout } = spawnSync(process.execPath, [flag, '-p', 'JSON.stringify(process.env)'], { env: {} })
    return checkEnvironmentFiles([flag], JSON.parse(String(stdout)))
  }

  test.each([
    'PORT=1\nTABKEEPER_TOKEN: hunter2\n',
    'PORT=1\r\nexport TABKEEPER_TOKEN hunter2\r\n',
    'NODE_ENV=productionTABKEEPER_TOKEN=hunter2\n',
    'A="unclosed\nTABKEEPER_TOKEN=hunter2\nB="b"\n',
  ])('if Node skips it in the file %j', async (text) => {
    await expect(checkFile(text)).rejects.toEqual(refusal('TABKEEPER_TOKEN', /^(?!.*hunter2).*TABKEEPER_TOKEN=VALUE/))
  })

  test('but accepts a file that only mentions variables', async () => {
    const lines = ['# TABKEEPER_TOKEN=a', 'A=b # TABKEEPER_KEEP=c', 'VITE_TABKEEPER_ICE=d', 'E=$TABKEEPER_DATA']
    await expect(checkFile([...lines, '  ', 'TABKEEPER_PATH = /f', ''].join('\r\n'))).resolves.toBeUndefined()
  })

  test('if the lines of its file end with CR', () => {
    const file = join(folder(), 'env')
    writeFileSync(file, FILE.replaceAll('\n', ''))
    const args = [`--env-file=${file}`, ...CLI, 'signal', ...LISTEN]
    expect(spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 60_000 })).toMatchObject({
      status: 2,
      stderr: expect.stringContaining('CRLF'),
    })
  })
})
