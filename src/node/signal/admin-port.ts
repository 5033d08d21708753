// LevelDB lets only one process open a folder, so the commands `list`, `delete` and `backup` reach
// a running signaling server through a port on the loopback interface. The port and a random token
// are in a file in that folder, which only its owner can read. A request is one line of JSON. The
// response is a line that accepts the request, a line for each item, and a line with the outcome.
import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { lstat, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import { swallow } from '../../base/debug.ts'
import type { LogListing } from '../../server/log/log-store.ts'
import { ifMissing, peek, warnOfForeign } from '../folders/file-system.ts'
import { locateStore } from '../folders/store-folder.ts'
import { reasonOf, storageFailed } from '../leveldb/store.ts'
import { listenAt } from '../net/http-server.ts'
import { KEPT } from '../stores/server-stores.ts'
import type { Admin, LogFilter } from './admin.ts'

const FILE = 'admin.json'
/** The name that is used instead while another program's file is called FILE. */
const SPARE_FILE = 'tabkeeper-admin.json'
const HOST = '127.0.0.1'
const REQUEST_BYTES_MAX = 4096
/** Until a request is accepted, each side times out after this many milliseconds of silence. */
const GREETING_WITHIN = 10_000

interface Contact {
  readonly port: number
  readonly token: string
  /**
   * The folder's device and inode. A copy of the folder contains this file too, and this field
   * keeps a command on the copy from reaching the server of the original.
   */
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

/** Returns true if the file has a `Contact`, as every release writes it. */
async function isContact(file: string): Promise<boolean> {
  const text = await peek(file, 'head', 200).catch(swallow(null))
  return /^\{"port":\d+,"token":"[\da-f]{64}","folder":"\d+ \d+"\}$/.test(text ?? '')
}

/** Removes our contact files from the folder, and returns the name for a new one. */
async function removeContacts(folder: string): Promise<string> {
  const file = join(folder, FILE)
  for (const one of [file, join(folder, SPARE_FILE)]) if (await isContact(one)) await rm(one, { force: true })
  return (await lstat(file).catch(ifMissing(null))) === null ? FILE : SPARE_FILE
}

/** Serves the admin commands for this folder. Resolves with a function that stops serving. */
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
    // On an error, just close the socket. The client notices that the response lacks its last line,
    // and reports the failure.
    answer(socket, token, admin).catch(() => socket.destroy())
  }).unref()
  try {
    const { port } = await listenAt(server, { host: HOST, port: 0 })
    const contact: Contact = { port, token, folder: await identityOf(folder) }
    const name = await removeContacts(folder)
    if (name !== FILE) warnOfForeign(folder, [FILE], 'It is left alone.')
    await writeFile(join(folder, name), JSON.stringify(contact), { mode: 0o600, flag: 'wx' })
  } catch (error) {
    notice(`The commands list, delete and backup cannot reach this server: ${reasonOf(error)}`)
  }
  return async () => {
    server.close()
    for (const socket of sockets) socket.destroy()
    // A leftover file is harmless: the next command just finds the port closed.
    await removeContacts(folder).catch(swallow())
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

/**
 * Returns a client for the server that has the store in `keep` open, or null if no such server runs
 * on this machine.
 */
export async function remoteAdmin(keep: string): Promise<Admin | null> {
  let contact: Contact
  try {
    const { path: folder } = await locateStore(keep, KEPT)
    const name = (await isContact(join(folder, FILE))) ? FILE : SPARE_FILE
    contact = JSON.parse(await readFile(join(folder, name), 'utf8')) as Contact
    if (contact.folder !== (await identityOf(folder))) return null
    // A crashed server leaves its file behind, so probe the port with a filter that matches no log.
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
