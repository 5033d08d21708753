import workerpool from 'workerpool'
import { keepReachable } from '../../../src/base/keep-reachable.ts'
import { HANDLERS, type Handler } from './convert.ts'

/** The part of a worker's file handle that is used here. The types of a page lack it. */
interface WorkersFileHandle extends FileSystemFileHandle {
  createSyncAccessHandle(): Promise<{ write(bytes: ArrayBuffer): number; flush(): void; close(): void }>
}

let root: FileSystemDirectoryHandle | undefined

/** Hashes the content, writes it to a file of its own, flushes that, and returns the file. */
async function store(content: Blob): Promise<File> {
  const bytes = await content.arrayBuffer()
  await crypto.subtle.digest('SHA-256', bytes)
  root ??= await navigator.storage.getDirectory()
  const file = (await root.getFileHandle(crypto.randomUUID(), { create: true })) as WorkersFileHandle
  const opened = await keepReachable(file, () => file.createSyncAccessHandle())
  opened.write(bytes)
  opened.flush()
  opened.close()
  return file.getFile()
}

workerpool.worker({
  plain: (handler: Handler, file: File) => HANDLERS[handler](file),
  storing: async (handler: Handler, file: File) => store(await HANDLERS[handler](await store(file))),
})
