import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { Clock } from '../../../src/client/clock.ts'
import type { FileProgress, FileRef, KeepOptions, OpenOptions, StoredRef } from '../../../src/files/api.ts'
import type { FileHost } from '../../../src/files/host.ts'
import { serveFiles } from '../../../src/files/port.ts'
import { serveThinClientFiles } from '../../../src/keeper/clients/serve-thin-client-files.ts'
import { ThinClientFiles } from '../../../src/keeper/clients/thin-client-files.ts'

/** One end of a data channel in memory. */
class End extends EventTarget {
  readyState: RTCDataChannelState = 'open'
  readonly bufferedAmount = 0
  bufferedAmountLowThreshold = 0
  binaryType = ''
  onmessage: ((event: MessageEvent) => void) | null = null
  onclose: (() => void) | null = null
  other: End | null = null
  readonly sizes: number[] = []

  send(data: string | ArrayBuffer): void {
    this.sizes.push(typeof data === 'string' ? data.length : data.byteLength)
    queueMicrotask(() => this.other?.onmessage?.(new MessageEvent('message', { data })))
  }

  close(): void {
    for (const end of [this, this.other]) {
      if (end === null || end.readyState === 'closed') continue
      end.readyState = 'closed'
      queueMicrotask(() => end.onclose?.())
    }
  }
}

function channel(): readonly [End, End] {
  const ends = [new End(), new End()] as const
  ends[0].other = ends[1]
  ends[1].other = ends[0]
  return ends
}

/** The files of a member, in memory. */
class Member {
  readonly held = new Map<string, Blob>()
  readonly dropped: string[] = []
  readonly ports: MessagePort[] = []

  async store(content: Blob, id: string, { onProgress }: KeepOptions = {}): Promise<StoredRef> {
    this.held.set(id, content)
    onProgress?.({ done: content.size, total: content.size })
    return { ref: { id, digest: '', size: content.size, type: content.type, name: null }, holders: ['b1'] }
  }

  async open({ id }: FileRef, { onWaiting, signal }: OpenOptions = {}): Promise<Blob> {
    const content = this.held.get(id)
    if (content !== undefined) return content
    onWaiting?.()
    return new Promise((_, reject) => {
      signal?.addEventListener('abort', () => reject(new KeeperError('Aborted')))
    })
  }

  async drop(id: string): Promise<void> {
    this.dropped.push(id)
  }

  /** Connects a thin client, and gives its end of the second channel. */
  connect(): End {
    const [theirs, mine] = channel()
    mine.onmessage = () => {
      mine.onmessage = null
      serveThinClientFiles(mine as unknown as RTCDataChannel, async (port) => {
        this.ports.push(port)
        serveFiles(port, this as unknown as FileHost)
      })
    }
    return theirs
  }
}

const clock: Clock = {
  now: () => performance.now(),
  after: (ms, then) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  },
}

let member: Member
let client: ThinClientFiles
beforeEach(() => {
  member = new Member()
  client = new ThinClientFiles(clock)
})
afterEach(() => {
  for (const port of member.ports) port.close()
})
const connect = (to: Member): End => {
  const end = to.connect()
  client.connected(end as unknown as RTCDataChannel)
  return end
}

test('a page without a replica stores a file at its member, and gets it back byte for byte', async () => {
  const bytes = Uint8Array.from({ length: 2_500_000 }, (_, i) => i % 251)
  const seen: FileProgress[] = []
  const keeping = client.store(new Blob([bytes], { type: 'a/b' }), 'a0', { onProgress: (now) => seen.push(now) })
  const end = connect(member)
  const { ref, holders } = await keeping
  expect(ref).toMatchObject({ size: bytes.length, type: 'a/b' })
  expect(holders).toEqual(['b1'])
  expect(Buffer.from((await member.held.get('a0')?.arrayBuffer()) as ArrayBuffer).equals(bytes)).toBe(true)
  const opened = await client.open(ref, { onProgress: (now) => seen.push(now) })
  expect(Buffer.from(await opened.arrayBuffer()).equals(bytes)).toBe(true)
  const shares = seen.map(({ done, total }) => done / total)
  const whileKept = shares.slice(0, shares.indexOf(1) + 1)
  expect(whileKept.length).toBeGreaterThan(1)
  expect(whileKept.toSorted((a, b) => a - b)).toEqual(whileKept)
  expect(shares.at(-1)).toBe(1)
  expect(Math.max(...end.sizes)).toBeLessThanOrEqual(16 * 1024)
  await client.drop(ref.id)
  expect(member.dropped).toEqual(['a0'])
})

test('a file that cannot be read is refused, and the channel stays open', async () => {
  connect(member)
  const gone = new Blob(['x'])
  gone.slice = () => ({ arrayBuffer: () => Promise.reject(new Error('gone')) }) as unknown as Blob
  await expect(client.store(gone, 'a0')).rejects.toMatchObject({ code: 'BadArguments' })
  expect((await client.store(new Blob(['y']), 'a0')).ref.id).toBe('a0')
  await expect(client.store({ size: 2 ** 31 } as Blob, 'a0')).rejects.toMatchObject({ code: 'TooLarge' })
})

test('the wait for a file is reported, and can be aborted', async () => {
  connect(member)
  const stop = new AbortController()
  const ref = { id: 'none', digest: '', size: 1, type: '', name: null }
  const opening = client.open(ref, { signal: stop.signal, onWaiting: () => stop.abort() })
  await expect(opening).rejects.toMatchObject({ code: 'Aborted' })
})

test('a file is dropped if the member stores it just as the caller aborts', async () => {
  connect(member)
  const stop = new AbortController()
  const keep = member.store.bind(member)
  member.store = async (...given) => {
    const kept = await keep(...given)
    stop.abort()
    return kept
  }
  await expect(client.store(new Blob(['x']), 'a0', { signal: stop.signal })).rejects.toMatchObject({ code: 'Aborted' })
  await expect.poll(() => member.dropped).toEqual(['a0'])
})

test('a new connection replaces one that ended without an event', async () => {
  const silent = new Member()
  // A page that closes a connection itself need not get an event of its channels.
  connect(silent).readyState = 'closed'
  const keeping = client.store(new Blob(['x']), 'a0')
  connect(member)
  expect((await keeping).ref.id).toBe('a0')
  expect((await client.store(new Blob(['y']), 'a1')).ref.id).toBe('a1')
  for (const port of silent.ports) port.close()
})

test('if the member is gone the next one is asked, and a member that does not answer is reported', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const [silent] = channel()
  client.connected(silent as unknown as RTCDataChannel)
  const refused = expect(client.store(new Blob(['x']), 'a0')).rejects.toMatchObject({ code: 'UpdateNeeded' })
  await vi.advanceTimersByTimeAsync(5000)
  await refused
  silent.close()
  await vi.advanceTimersByTimeAsync(0)
  const leaving = new Member()
  leaving.store = () => new Promise(() => undefined)
  const end = connect(leaving)
  const keeping = client.store(new Blob(['x']), 'a0')
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve))
  end.close()
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve))
  connect(member)
  expect((await keeping).ref.id).toBe('a0')
  vi.useRealTimers()
  for (const port of leaving.ports) port.close()
})
