// LevelDB lets one process open a folder, so commands reach a running server through a port on the
// loopback interface. The port and a random token are in a file that only its owner can read. A
// request is one line of JSON, and the answer has a line for each item and a last one.
import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { readFile, rm, stat, writeFile } from 'node:fs/promises'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import type { LogListing } from '../../server/log/log-store.ts'
import { reasonOf, storageFailed } from '../leveldb/store.ts'
import { listenAt } from '../net/http-server.ts'
import type { Admin, LogFilter } from './admin.ts'

const FILE = 'admin.json'
const HOST = '127.0.0.1'
const REQUEST_BYTES_MAX = 4096
/** Each side gives up after this silence before the request is accepted, in milliseconds. */
const GREETING_WITHIN = 10_000

interface Contact {
  readonly port: number
  readonly token: string
  /** Identifies the folder, because a copy of it has this file, too. */
  readonly folder: string
}

interface Request {
  readonly token: string
  readonly command: keyof Admin
  readonly filter: LogFilter
}

type Answer = { readonly item: unknown } | { readonly accepted: true } | { readonly failure: string | null }

async function identityOf(folder: string): Promise<string> {
  const { dev, ino } = await stat(folder)
  return `${dev} ${ino}`
}

/** Serves the commands for this folder. Returns what ends that. */
export async function serveAdmin(
  folder: string,
  admin: Admin,
  notice: (message: string) => void,
): Promise<() => Promise<void>> {
  const token = randomBytes(32).toString('hex')
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket)).on('error', () => socket.destroy())
    // The command reports a connection that ends without its last line.
    answer(socket, token, admin).catch(() => socket.destroy())
  }).unref()
  const file = join(folder, FILE)
  try {
    const { port } = await listenAt(server, { host: HOST, port: 0 })
    const contact: Contact = { port, token, folder: await identityOf(folder) }
    await rm(file, { force: true })
    await writeFile(file, JSON.stringify(contact), { mode: 0o600, flag: 'wx' })
  } catch (error) {
    notice(`The commands list, delete and backup cannot reach this server: ${reasonOf(error)}`)
  }
  return async () => {
    server.close()
    for (const socket of sockets) socket.destroy()
    // A file that stays only makes the next command find a closed port.
    await rm(file, { force: true }).catch(() => undefined)
  }
}

async function answer(socket: Socket, token: string, admin: Admin): Promise<void> {
  socket.setTimeout(GREETING_WITHIN, () => socket.destroy())
  socket.on('data', () => socket.bytesRead > REQUEST_BYTES_MAX && socket.destroy())
  const [line] = await once(createInterface(socket), 'line')
  const { token: given, command, filter } = JSON.parse(line) as Request
  if (!timingSafeEqual(Buffer.from(given), Buffer.from(token))) return void socket.destroy()
  socket.setTimeout(0)
  const lineOf = (one: Answer): string => `${JSON.stringify(one)}\n`
  await pipeline(async function* () {
    yield lineOf({ accepted: true })
    try {
      if (command !== 'dump') for await (const item of admin[command](filter)) yield lineOf({ item })
      else
        for await (const [key, value] of admin.dump())
          yield lineOf({ item: [key, Buffer.from(value).toString('base64')] })
      yield lineOf({ failure: null })
    } catch (error) {
      yield lineOf({ failure: reasonOf(error) })
    }
  }, socket)
}

/** The commands of the server that has this folder open. Null: none runs on this machine. */
export async function remoteAdmin(folder: string): Promise<Admin | null> {
  let contact: Contact
  try {
    contact = JSON.parse(await readFile(join(folder, FILE), 'utf8')) as Contact
    if (contact.folder !== (await identityOf(folder))) return null
    // A server that has crashed has left its file. No log has this id.
    await ask(contact, 'list', { id: '' }).next()
  } catch {
    return null
  }
  return {
    list: (filter) => ask<LogListing>(contact, 'list', filter),
    delete: (filter) => ask<LogListing>(contact, 'delete', filter),
    async *dump() {
      for await (const [key, value] of ask<[string, string]>(contact, 'dump', {}))
        yield [key, Buffer.from(value, 'base64')]
    },
  }
}

async function* ask<Item>({ port, token }: Contact, command: keyof Admin, filter: LogFilter): AsyncGenerator<Item> {
  const socket = connect(port, HOST).setEncoding('utf8')
  socket.setTimeout(GREETING_WITHIN, () => socket.destroy(new Error('it does not answer')))
  socket.write(`${JSON.stringify({ token, command, filter } satisfies Request)}\n`)
  let rest = ''
  try {
    // Reading the socket itself applies backpressure, which readline would not.
    for await (const chunk of socket) {
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() as string
      for (const one of lines.map((line) => JSON.parse(line) as Answer)) {
        if ('accepted' in one) socket.setTimeout(0)
        else if ('item' in one) yield one.item as Item
        else if (one.failure === null) return
        else throw new Error(one.failure)
      }
    }
    throw new Error('it has closed the connection')
  } catch (error) {
    throw storageFailed(`the running server has not finished the command: ${reasonOf(error)}`, error)
  } finally {
    socket.destroy()
  }
}
