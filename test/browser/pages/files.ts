import { type Remote, transfer, wrap } from 'comlink'
import type { FileKeeper, FileRef, KeepOptions } from '../../../src/files/api.ts'
import { filesBehind } from '../../../src/files/port.ts'
import { Upload } from '../../../src/files/upload.ts'
import { Keeper, type KeeperOpenOptions } from '../../../src/index.ts'
import type { ReplicaService } from '../../../src/replica/service/service-api.ts'
import { PART, partAt } from './known-bytes.ts'

/** What a test does with the files of a page's worker, below tasks. */
export interface FilesOfPage {
  readonly keeper: Keeper
  readonly files: FileKeeper
  /**
   * Keeps the file that was chosen, or so many bytes for a znode that it creates: they stay for as
   * long as that does.
   */
  keep(size: number, owner: string): Promise<FileRef>
  /** The same for any content. */
  upload(content: Blob, owner: string, options?: KeepOptions): Promise<FileRef>
  /**
   * Writes a znode again and again until `stop`, for 10 seconds of each minute. Returns the median
   * of the milliseconds that a write took.
   */
  writes(): Promise<number>
  stop(): void
  /** Reads all of it: as many bytes as expected, and each as `keep` wrote it? */
  isWhole(ref: FileRef): Promise<boolean>
}

/** Milliseconds. */
const BURST = 10_000
const REST = 50_000

declare global {
  interface Window {
    openFiles(options: KeeperOpenOptions): Promise<FilesOfPage>
    page: FilesOfPage
  }
}

/**
 * The library has its own copy of Comlink. If this copy's last proxy were garbage collected, it
 * would tell the worker to stop answering both.
 */
const services = new Set<Remote<ReplicaService>>()
Object.assign(window, { services })

window.openFiles = async (options) => {
  let worker: Worker | undefined
  const keeper = await Keeper.open({
    ...options,
    worker: () => {
      worker = new Worker(new URL('../../../workers/replica.ts', import.meta.url), { type: 'module' })
      return worker
    },
  })
  const service: Remote<ReplicaService> = wrap<ReplicaService>(worker as Worker)
  services.add(service)
  const { port1, port2 } = new MessageChannel()
  await service.connectFiles(transfer(port2, [port2]))
  const files = filesBehind(port1)
  let continues = false
  window.page = {
    keeper,
    files,
    async keep(size, owner) {
      const chosen = document.querySelector('input')?.files?.[0]
      const parts: Blob[] = []
      for (let at = 0; at < size && chosen === undefined; at += PART) parts.push(new Blob([partAt(at, size)]))
      return window.page.upload(chosen ?? new File(parts, 'test.bin'), owner)
    },
    async upload(content, owner, options = {}) {
      const random = crypto.getRandomValues.bind(crypto)
      const upload = await Upload.store({ client: keeper, files, random }, content, options)
      await upload.copy(options)
      await keeper.multi([...upload.ownedBy(owner), { op: 'create', path: owner }])
      return upload.ref
    },
    async writes() {
      const took: number[] = []
      const start = performance.now()
      continues = true
      for (; continues; await new Promise((resolve) => setTimeout(resolve, 50))) {
        if ((performance.now() - start) % (BURST + REST) > BURST) continue
        const began = performance.now()
        await keeper.create('/written', null, { ifMissing: true })
        await keeper.setData('/written', String(began))
        took.push(performance.now() - began)
      }
      return took.sort((a, b) => a - b)[took.length >> 1] ?? 0
    },
    stop() {
      continues = false
    },
    async isWhole(ref) {
      const file = await files.open(ref)
      if (file.size !== ref.size) return false
      for (let at = 0; at < file.size; at += PART) {
        const expected = new DataView(partAt(at, file.size).slice().buffer)
        const read = new DataView(await file.slice(at, at + PART).arrayBuffer())
        if (read.byteLength !== expected.byteLength) return false
        for (let i = 0; i + 4 <= read.byteLength; i += 4) if (read.getInt32(i) !== expected.getInt32(i)) return false
      }
      return true
    },
  }
  return window.page
}
