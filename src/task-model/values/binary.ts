type View = new (buffer: ArrayBuffer) => ArrayBufferView
/** Undefined in some browsers. */
const Float16Array = Reflect.get(globalThis, 'Float16Array') as View | undefined
const VIEWS: Readonly<Record<string, View | undefined>> = {
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float16Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
  DataView,
}

/** Returns the type tag of a value, such as `Map`. Unlike `instanceof`, it works across windows. */
export function tagOf(value: unknown): string {
  const tag = Object.prototype.toString.call(value).slice(8, -1)
  // In happy-dom, which applications use for tests, files have no tag, so check their class.
  if (tag !== 'Object' || typeof Blob === 'undefined' || !(value instanceof Blob)) return tag
  return 'name' in value ? 'File' : 'Blob'
}

export const isBinary = (value: object): boolean => ArrayBuffer.isView(value) || tagOf(value) === 'ArrayBuffer'

/** True for a Blob or a File. */
export const isBlob = (value: unknown): value is Blob => {
  const tag = tagOf(value)
  return tag === 'Blob' || tag === 'File'
}

/**
 * The inverse of `tagOf` for binary data: wraps the buffer in the type called `name`, such as
 * `Uint8Array`. Returns null if this platform lacks that type.
 */
export function binaryOf(name: string, buffer: ArrayBuffer): ArrayBuffer | ArrayBufferView | null {
  if (name === 'ArrayBuffer') return buffer
  const type = Object.hasOwn(VIEWS, name) ? VIEWS[name] : undefined
  return type === undefined ? null : new type(buffer)
}

/**
 * Copies binary data into a new buffer that holds only the bytes of the view. Returns null for an
 * unknown type of view.
 */
export function copyBinary(value: ArrayBuffer | ArrayBufferView): ArrayBuffer | ArrayBufferView | null {
  if (!ArrayBuffer.isView(value)) return value.slice(0)
  const { buffer } = new Uint8Array(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))
  return binaryOf(tagOf(value), buffer)
}

/** Returns the `webkitRelativePath` of a file from a chosen folder, and otherwise undefined. */
export const pathOf = (content: Blob): string | undefined =>
  (content as { readonly webkitRelativePath?: string }).webkitRelativePath || undefined

/** Sets a file's `webkitRelativePath`. It becomes an own property, since no constructor takes it. */
export const withPath = <T extends Blob>(file: T, path: string | undefined): T =>
  path === undefined || path === pathOf(file)
    ? file
    : Object.defineProperty(file, 'webkitRelativePath', { value: path, configurable: true })

export type FilePaths = readonly (readonly [file: Blob, path: string])[]

/**
 * Lists the files in a value that have a path. `postMessage` drops what `withPath` has set, so the
 * list must go into the same message as the value, and the receiver calls `restorePaths`.
 */
export function pathsIn(value: unknown): FilePaths {
  const paths: [Blob, string][] = []
  // The loop also visits the objects that it adds.
  const objects = new Set<object>([[value]])
  for (const object of objects) {
    const path = isBlob(object) ? pathOf(object) : undefined
    if (path !== undefined) paths.push([object as Blob, path])
    if (isBlob(object) || isBinary(object)) continue
    const children = object instanceof Map || object instanceof Set ? object : Object.values(object)
    for (const child of children) if (typeof child === 'object' && child !== null) objects.add(child)
  }
  return paths
}

export function restorePaths(paths: FilePaths = []): void {
  for (const [file, path] of paths) withPath(file, path)
}
