// Each setting in the forms that people type, at the command, `attachSignal` and the Worker.
// @module-tag full

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type SignalWorker, signalWorker } from '../../../src/cloudflare/index.ts'
import { settingsOf } from '../../../src/cloudflare/settings.ts'
import { SignalServer } from '../../../src/node/index.ts'
import { signalOptionsOf } from '../../../src/node/signal/commands.ts'
import { readSignalOptions } from '../../../src/node/signal/options.ts'
import { SETTING_NAMES } from '../../../src/node/signal/settings.ts'
import { forDriver } from '../../../src/node/stores/postgres-connections.ts'
import { flagOf, LIMIT_NAMES, variableOf } from '../../../src/server/limits.ts'
import { COMMON_READERS } from '../../../src/server/settings/settings.ts'
import { fromOptions, type Warn } from '../../../src/server/settings/sources.ts'
import { Client, hex, SNAPSHOT } from '../../integration/servers/client.ts'

const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-settings-'))
afterAll(() => rmSync(folder, { recursive: true }))

const APP = 'https://app.example.org'
const DATABASE = 'postgres://app:hunter2@db.invalid/notes'
const LISTEN = ['--listen', '127.0.0.1:0']
const ENSEMBLES = { idFromName: String, get: () => ({ fetch: async () => new Response('admitted') }) }
const REFUSED = Symbol('refused')
const BOOLEANS = ['firstStart', 'turnPublic']

type Typed = Readonly<Record<string, string>>
type Row = readonly [option: string, typed: readonly string[], meant: unknown, warns?: 'warns']

const ROWS: readonly Row[] = [
  ...LIMIT_NAMES.flatMap((name): Row[] => [
    [name, ['2000', '2_000', '2e3'], 2000],
    [name, ['Infinity', 'unlimited'], Infinity],
    [name, ['-1', '2,000', 'many', '2 apples'], REFUSED],
    [name, ['10GB', '10 gb'], /Bytes/.test(name) ? 1e10 : REFUSED],
  ]),
  ['keepBytes', ['512MiB', '512M', '0.5 GiB', '512Mi'], 2 ** 29],
  ['keepBytes', ['0'], 0, 'warns'],
  ['linkBytesPerSecond', ['0'], 0],
  ['connectionsMax', ['0'], REFUSED],
  ['keepDays', ['30d', '30 Days'], 30],
  ['keepDays', ['0'], Infinity, 'warns'],
  ['keepDays', ['Never'], Infinity],
  ...['heartbeat', 'openTimeout', 'founding.youth', 'founding.lease', 'founding.keep'].flatMap((name): Row[] => [
    [name, ['30000', '30s', '0.5 min'], 30_000],
    [name, ['soon'], REFUSED],
  ]),
  ['keepDays', ['1.000'], REFUSED],
  ['heartbeat', ['30'], 30, 'warns'],
  ['heartbeat', ['30ms'], 30],
  ['stun', ['0'], 0, 'warns'],
  ['keep', ['postgres://app:hunter2@a:5432,b:5432/notes', 'postgres://a,b/notes'], REFUSED],
  ['keep', ['postgres://app:a,b@db/notes?options=c,d'], 'postgres://app:a,b@db/notes?options=c,d'],
  [
    'ice',
    [
      'turn:1%3Aann:cHc%3D@a',
      '{"ice_servers": [{"url": "turn:a", "username": "1:ann", "credential": "cHc="}]}',
      '{"username": "1:ann", "password": "cHc=", "uris": ["turn:a"]}',
    ],
    [{ urls: ['turn:a'], username: '1:ann', credential: 'cHc=' }],
  ],
  ['ice', ['turn:ann:100%@a'], [{ urls: ['turn:a'], username: 'ann', credential: '100%' }]],
  ['founding.lease', ['never'], REFUSED],
  ['founding.topicsMax', ['1_000'], 1000],
  ['origins', [APP, `${APP}/`, `${APP}/notes/`, `${APP}:443`, APP.toUpperCase(), `${APP},`], [APP]],
  ['origins', [`${APP}, http://b:81`, `${APP} http://b:81`, `["${APP}","http://b:81"]`], [APP, 'http://b:81']],
  ['origins', ['capacitor://localhost,null,http://[::1]'], ['capacitor://localhost', 'null', 'http://[::1]']],
  ['origins', ['*'], undefined],
  ['origins', [`${APP},*`, `${APP},b.example.org`], [APP], 'warns'],
  ['origins', ['app.example.org', 'localhost:5173', 'https://*.example.org', 'wss://signal.example.org'], REFUSED],
  ['ice', ['stun:a.invalid:3478', 'STUN://A.invalid:3478/'], [{ urls: ['stun:a.invalid:3478'] }]],
  [
    'ice',
    ['turn:ann:hunter2@a?transport=tcp'],
    [{ urls: ['turn:a?transport=tcp'], username: 'ann', credential: 'hunter2' }],
  ],
  ['ice', ['a.invalid:3478', 'turn:ann:hunter2@a:99999', 'turn:a.invalid'], REFUSED],
  ['turnSecret', ['hunter2'], 'hunter2'],
  ...BOOLEANS.flatMap((name): Row[] => [
    [name, ['true', 'True', '1', 'yes'], true],
    [name, ['FALSE', '0', 'off'], false],
    [name, ['maybe'], REFUSED],
  ]),
  ['stun', ['3478'], 3478],
  ['stun', ['[::1]:3478'], { host: '::1', port: 3478 }],
  ['stun', ['true', '70000', 'stun:a.invalid:3478'], REFUSED],
  ['path', ['/signal'], '/signal'],
  ['path', ['signal', '/signal?token=hunter2'], REFUSED],
  ['keep', [DATABASE, `psql '${DATABASE}'`, `jdbc:${DATABASE}`, DATABASE.replace(':', '+psycopg:')], DATABASE],
  ['keep', ['C:\\my data@home'], 'C:\\my data@home'],
  [
    'keep',
    ['mysql://a:hunter2@db', 'host=db password=hunter2', 'a:hunter2@db/notes', `URL=${DATABASE}`, '$DATABASE_URL'],
    REFUSED,
  ],
  ['keepDirect', [DATABASE], DATABASE],
  ['keepDirect', ['./kept'], REFUSED],
  ['data', ['./my data'], './my data'],
  ['data', [DATABASE, '~/data', 'Gr\ufffde'], REFUSED],
  ['keep', ['~/kept', 'kept # the volume'], REFUSED],
  ['token', ['', 'hunter2\ufffd', 'hunter2 # ours'], REFUSED],
]

const variablesOf = (typed: Typed, before = ''): Typed =>
  Object.fromEntries(Object.entries(typed).map(([option, text]) => [before + variableOf(option), text]))

function optionOf([option, text]: [string, string]): [string, unknown] {
  const [outer = '', inner] = option.split('.')
  return [outer, inner ? { [inner]: text } : option === 'origins' || option === 'ice' ? [text] : text]
}

interface Entry {
  has(option: string): boolean
  nameOf(option: string): string
  read(typed: Typed, warn: Warn): Promise<object>
}

const ENTRIES: Readonly<Record<string, Entry>> = {
  flags: {
    has: (option) => !BOOLEANS.includes(option),
    nameOf: (option) => `--${flagOf(option)}`,
    read: async (typed, warn) =>
      signalOptionsOf(
        [...LISTEN, ...Object.entries(typed).map(([option, text]) => `--${flagOf(option)}=${text}`)],
        {},
        warn,
      ),
  },
  variables: {
    has: () => true,
    nameOf: variableOf,
    read: async (typed, warn) => signalOptionsOf(LISTEN, variablesOf(typed), warn),
  },
  attachSignal: {
    has: (option) => !BOOLEANS.includes(option),
    nameOf: String,
    read: async (typed, notice) =>
      readSignalOptions({ ...Object.fromEntries(Object.entries(typed).map(optionOf)), notice }, true),
  },
  'the Worker': {
    has: (option) => option in COMMON_READERS,
    nameOf: variableOf,
    async read({ keep: _, ...typed }, warn) {
      const env = { ENSEMBLES, ...variablesOf(typed, '\ufeff') }
      const spy = vi.spyOn(console, 'warn').mockImplementation(warn)
      await signalWorker()
        .fetch(new Request('http://localhost/health'), env)
        .finally(() => spy.mockRestore())
      return settingsOf(env, () => undefined)
    },
  },
}

const decorated = (text: string): string[] => [text, ` ${text}\r`, `"${text}"\r\n`, `\ufeff'${text}'`]
const neededBy = (option: string): Typed =>
  option.startsWith('keep') ? { keep: DATABASE } : { token: 'open', ...(option === 'turnSecret' && { ice: 'turn:a' }) }

test('the table has every setting', () => {
  expect(SETTING_NAMES.filter((name) => !ROWS.some(([option]) => option === name))).toEqual([])
})

describe.each(Object.entries(ENTRIES))('%s', (_, { has, nameOf, read }) => {
  test.for(ROWS.filter(([option]) => has(option)))('%s as %j', async ([option, typed, meant, warns]) => {
    for (const text of typed.flatMap(decorated)) {
      const warnings: string[] = []
      const reading = read({ ...neededBy(option), [option]: text }, (one) => warnings.push(one))
      const refusal = { code: 'BadArguments', path: nameOf(option), message: expect.not.stringContaining('hunter2') }
      if (meant === REFUSED) await expect(reading, text).rejects.toMatchObject(refusal)
      else expect(fromOptions(await reading)(option).value, text).toEqual(meant)
      expect(warnings).toEqual(warns ? [expect.stringContaining(nameOf(option))] : [])
    }
  })

  test('a TURN secret needs a TURN server, and protection', async () => {
    await expect(read({ turnSecret: 's', token: 't' }, vi.fn())).rejects.toThrow('needs a turn: URL')
    await expect(read({ turnSecret: 's', ice: 'turn:a' }, vi.fn())).rejects.toThrow(/turn.?public/i)
  })

  test('fixed TURN credentials need protection', async () => {
    await expect(read({ ice: 'turn:ann:hunter2@a' }, vi.fn())).rejects.toThrow(/^(?!.*hunter2).*turn.?public/i)
  })
})

describe.each(['variables', 'the Worker'])('%s', (name) => {
  const { read } = ENTRIES[name] as Entry

  test.each(decorated(''))('%j is unset, unless that would leave the server open', async (empty) => {
    expect(await read({ keepDays: empty }, vi.fn())).toEqual(await read({}, vi.fn()))
    for (const option of ['token', 'origins'])
      await expect(read({ [option]: empty }, vi.fn())).rejects.toThrow('is empty')
  })

  test.each([
    [{ allowedOrigins: APP }, 'TABKEEPER_ORIGIN'],
    [{ tokn: 'hunter2' }, 'TABKEEPER_TOKEN'],
  ])('the misspelt variable of %j is refused with the right name', async (typed, meant) => {
    await expect(read(typed, vi.fn())).rejects.toThrow(new RegExp(`^(?!.*hunter2).*mean ${meant}\\?$`))
  })

  test('any other unknown variable is a warning, and those of other commands are ignored', async () => {
    const warn = vi.fn()
    const ofOthers = { link: 'a', secret: 'b', debug: '1', connectionsPerMinute: '5' }
    await read({ ...ofOthers, port: 'tcp://service:8787', tokenFile: '/run/token', token: 'hunter2' }, warn)
    expect(warn.mock.calls.flat()).toEqual(['_PORT', '_TOKEN_FILE'].map((end) => expect.stringContaining(end)))
  })
})

test('a Worker with a function for ICE servers refuses fixed credentials for every visitor', async () => {
  const env = { ENSEMBLES, TABKEEPER_ICE: 'turn:ann:hunter2@a' }
  const health = (worker: SignalWorker, more = {}) =>
    worker.fetch(new Request('http://localhost/health'), { ...env, ...more })
  await expect(health(signalWorker({ ice: () => [] }))).rejects.toThrow('TABKEEPER_TURN_PUBLIC')
  expect((await health(signalWorker({ ice: () => [] }), { TABKEEPER_TURN_PUBLIC: true })).ok).toBe(true)
  expect((await health(signalWorker({ authorize: () => true }))).ok).toBe(true)
})

test('a Worker refuses an unknown option with a hint', () => {
  expect(() => signalWorker({ authorise: () => false } as never)).toThrow('did you mean authorize?')
  expect(() => signalWorker({ token: 'a' } as never)).toThrow('set a variable')
})

test.each(decorated('q3Zk+8vT/1Lm0A=='))('the token %j is accepted as typed, as meant and unescaped', async (token) => {
  const notice = vi.spyOn(console, 'warn').mockImplementation(() => undefined)
  onTestFinished(() => notice.mockRestore())
  const server = await SignalServer.start({
    ...signalOptionsOf([...LISTEN, '--path', '/signal/'], variablesOf({ token })),
    notice,
  })
  onTestFinished(() => server.close())
  const worker = signalWorker()
  const right = [encodeURIComponent(token), encodeURIComponent('q3Zk+8vT/1Lm0A=='), 'q3Zk+8vT/1Lm0A==']
  for (const presented of [...right, '', 'q3Zk']) {
    const url = `http://127.0.0.1:${server.address.port}/signal?route=${hex()}&token=${presented}`
    const { ok } = await worker.fetch(new Request(url, { headers: { upgrade: 'websocket' } }), {
      ENSEMBLES,
      ...variablesOf({ token }),
    })
    expect([ok, await Client.to(url, null).then(Boolean, () => false)]).toEqual(
      Array(2).fill(right.includes(presented)),
    )
  }
  expect(notice.mock.calls.flat()).toEqual(
    Array(2).fill(expect.stringMatching(/^(?!.*q3Zk).*token is missing or wrong/)),
  )
})

test('an environment file may have a byte order mark, CRLF and quotes', () => {
  const lines = [
    `TABKEEPER_ORIGIN="${APP}"`,
    `TABKEEPER_KEEP='${DATABASE}'`,
    'TABKEEPER_KEEP_BYTES=10GB',
    'PORT="8080"',
    'TABKEEPER_ADDRESS_HEADER="X-Real-IP"',
  ]
  const text = `\ufeff${lines.join('\r\n')}\r`
  const file = join(folder, 'env')
  writeFileSync(file, `${text}\n`)
  const byNode = JSON.parse(
    String(execFileSync(process.execPath, [`--env-file=${file}`, '-p', 'JSON.stringify(process.env)'], { env: {} })),
  )
  const verbatim = Object.fromEntries(text.split('\n').map((line) => line.split('=')))
  for (const env of [byNode, verbatim]) {
    const common = { origins: [APP], keepBytes: 1e10 }
    expect(signalOptionsOf([], env, expect.fail)).toMatchObject({
      ...common,
      keep: DATABASE,
      listen: { port: 8080 },
      addressOf: expect.any(Function),
    })
    expect(settingsOf({ ...env, ENSEMBLES }, vi.fn())).toMatchObject(common)
  }
})

test.each(['kept\r', `"${DATABASE}"`])('a folder that has data under the mistyped name %j is still used', (name) => {
  const keep = `${folder}/${name}`
  mkdirSync(join(keep, 'logs'), { recursive: true })
  writeFileSync(join(keep, 'logs', 'CURRENT'), '')
  const notice = vi.fn()
  expect(readSignalOptions({ keep, notice }, true).keep).toBe(keep)
  expect(notice.mock.calls).toEqual([[expect.stringMatching(/^(?!.*hunter2)keep looks mistyped/)]])
})

test('a server whose limits are all unlimited stores logs, and reports their room as a number', async () => {
  const unlimited = variablesOf(Object.fromEntries(LIMIT_NAMES.map((name) => [name, 'unlimited'])))
  const server = await SignalServer.start(
    signalOptionsOf([...LISTEN, '--first-start', '--keep', join(folder, 'all')], unlimited),
  )
  onTestFinished(() => server.close())
  const writer = await Client.log(`ws://127.0.0.1:${server.address.port}`, hex())
  expect(writer.kept).toMatchObject({ quota: Number.MAX_SAFE_INTEGER, room: Number.MAX_SAFE_INTEGER })
  expect([await writer.append(SNAPSHOT), await writer.append()]).toMatchObject([{ next: 1 }, { next: 2 }])
})

test.each(['  \n', '\t\n\n', ' \r\n', '  \n# The token\n', '  \nexport '])(
  'the token counts after %j in an environment file',
  (before) => {
    const file = join(folder, 'blanks')
    writeFileSync(file, `PORT=8080\n${before}TABKEEPER_TOKEN=word\n`)
    const env = execFileSync(process.execPath, [`--env-file=${file}`, '-p', 'JSON.stringify(process.env)'], { env: {} })
    expect(signalOptionsOf([], JSON.parse(String(env)), expect.fail).token).toBe('word')
  },
)

test.each([
  ['sslrootcert=system', 'sslmode=verify-full'],
  ['sslmode=require&sslrootcert=system&options=a%20b', 'options=a%20b&sslmode=verify-full'],
  ['sslrootcert=system.pem', 'sslrootcert=system.pem'],
])('the database driver gets %s as %s', (typed, meant) => {
  expect(forDriver(`${DATABASE}?${typed}`)).toBe(`${DATABASE}?${meant}`)
})
