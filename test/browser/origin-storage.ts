// Copies everything that an origin stores: IndexedDB, the origin private file system (OPFS) and
// localStorage. Both functions run in a page, so they use nothing but their argument.

/** JSON, in which a value that JSON lacks is an array that begins with the name of its type. */
type Encoded = null | boolean | number | string | [type: string, ...content: unknown[]]

interface StoredStore {
  readonly name: string
  readonly keyPath: string | string[] | null
  readonly autoIncrement: boolean
  readonly records: readonly (readonly [key: Encoded, value: Encoded])[]
}

export interface OriginStorage {
  readonly localStorage: Readonly<Record<string, string>>
  readonly databases: readonly { readonly name: string; readonly version: number; readonly stores: StoredStore[] }[]
  /** The content of each file in base64, by its path. A folder has null. */
  readonly files: Readonly<Record<string, string | null>>
}

/** Returns the JSON of an `OriginStorage`. No other page of the origin may be open. */
export async function readStorage(): Promise<string> {
  const resultOf = <T>(request: IDBRequest<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      request.onsuccess = () => resolve(request.result)
      request.onerror = () => reject(request.error)
    })
  const base64Of = (content: BlobPart): Promise<string> =>
    new Promise((resolve, reject) => {
      const reader = new FileReader()
      reader.onload = () => resolve(String(reader.result).split(',')[1] ?? '')
      reader.onerror = () => reject(reader.error)
      reader.readAsDataURL(new Blob([content]))
    })
  const encode = async (value: unknown): Promise<Encoded> => {
    if (value === null || typeof value === 'boolean' || typeof value === 'string') return value
    if (typeof value === 'number') return Number.isFinite(value) ? value : ['number', String(value)]
    if (value === undefined) return ['undefined']
    if (value instanceof Uint8Array) return ['Uint8Array', await base64Of(value.slice())]
    if (value instanceof ArrayBuffer) return ['ArrayBuffer', await base64Of(value)]
    if (value.constructor === Blob) return ['Blob', await base64Of(value as Blob), (value as Blob).type]
    if (Array.isArray(value)) return ['Array', ...(await Promise.all(value.map(encode)))]
    if (value.constructor === Object) return ['Object', await encode(Object.entries(value))]
    throw new Error(`A stored ${value.constructor.name} cannot be recorded yet.`)
  }

  const databases = []
  for (const { name = '', version = 1 } of await indexedDB.databases()) {
    const db = await resultOf(indexedDB.open(name))
    const stores: StoredStore[] = []
    for (const storeName of db.objectStoreNames) {
      const store = db.transaction(storeName).objectStore(storeName)
      if (store.indexNames.length > 0) throw new Error(`The indexes of ${storeName} cannot be recorded yet.`)
      const [keys, values] = await Promise.all([resultOf(store.getAllKeys()), resultOf(store.getAll())])
      const records = await Promise.all(keys.map((key, at) => Promise.all([encode(key), encode(values[at])])))
      stores.push({ name: storeName, keyPath: store.keyPath, autoIncrement: store.autoIncrement, records })
    }
    db.close()
    databases.push({ name, version, stores })
  }

  const files: Record<string, string | null> = {}
  const readFolder = async (folder: FileSystemDirectoryHandle, prefix: string): Promise<void> => {
    for await (const entry of folder.values()) {
      const path = prefix + entry.name
      files[path] = entry instanceof FileSystemFileHandle ? await base64Of(await entry.getFile()) : null
      if (entry instanceof FileSystemDirectoryHandle) await readFolder(entry, `${path}/`)
    }
  }
  await readFolder(await navigator.storage.getDirectory(), '')
  return JSON.stringify({ localStorage: { ...localStorage }, databases, files } satisfies OriginStorage)
}

/** Writes what `readStorage` has returned into an origin that stores nothing yet. */
export async function writeStorage(json: string): Promise<void> {
  const stored: OriginStorage = JSON.parse(json)
  const bytesOf = (base64: unknown): Uint8Array<ArrayBuffer> => {
    const text = atob(String(base64))
    const bytes = new Uint8Array(text.length)
    for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
    return bytes
  }
  const decode = (value: unknown): unknown => {
    if (!Array.isArray(value)) return value
    const [type, ...content] = value
    if (type === 'number') return Number(content[0])
    if (type === 'undefined') return undefined
    if (type === 'Uint8Array') return bytesOf(content[0])
    if (type === 'ArrayBuffer') return bytesOf(content[0]).buffer
    if (type === 'Blob') return new Blob([bytesOf(content[0])], { type: content[1] })
    if (type === 'Array') return content.map(decode)
    return Object.fromEntries(decode(content[0]) as [string, unknown][])
  }

  for (const [key, value] of Object.entries(stored.localStorage)) localStorage.setItem(key, value)
  for (const { name, version, stores } of stored.databases)
    await new Promise<void>((resolve, reject) => {
      const request = indexedDB.open(name, version)
      request.onupgradeneeded = () => {
        for (const { name: storeName, keyPath, autoIncrement, records } of stores) {
          const store = request.result.createObjectStore(storeName, { keyPath, autoIncrement })
          for (const [key, value] of records)
            store.put(decode(value), keyPath === null ? (decode(key) as IDBValidKey) : undefined)
        }
      }
      request.onsuccess = () => resolve(request.result.close())
      request.onerror = () => reject(request.error)
    })
  for (const [path, content] of Object.entries(stored.files)) {
    const folders = path.split('/')
    const file = content === null ? undefined : folders.pop()
    let folder = await navigator.storage.getDirectory()
    for (const name of folders) folder = await folder.getDirectoryHandle(name, { create: true })
    if (file === undefined) continue
    const writable = await (await folder.getFileHandle(file, { create: true })).createWritable()
    await writable.write(bytesOf(content))
    await writable.close()
  }
}
