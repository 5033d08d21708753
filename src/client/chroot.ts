import { checkPath } from './arguments.ts'

/**
 * Translates between a client's paths, which are relative to its chroot, and the server's. The node
 * of the chroot itself need not exist.
 */
export class Chroot {
  /** The path of the chroot, empty if there is none. */
  readonly #prefix: string

  constructor(path: string | undefined) {
    if (path !== undefined) checkPath(path, 'chroot')
    this.#prefix = path === undefined || path === '/' ? '' : path
  }

  /** Converts a client path to the server's path. */
  absolute(path: string): string {
    if (this.#prefix === '') return path
    return path === '/' ? this.#prefix : this.#prefix + path
  }

  /**
   * Converts a server path to the client's path. A path outside of the chroot is returned
   * unchanged: with the chroot `/app`, a sequential `create` of `/` creates `/app0000000001`.
   */
  relative(path: string): string {
    if (path === this.#prefix) return '/'
    return this.#contains(path) ? path.slice(this.#prefix.length) : path
  }

  /** Returns those server paths that are inside the chroot, converted to client paths. */
  within(paths: readonly string[]): string[] {
    return paths.filter((path) => this.#contains(path)).map((path) => this.relative(path))
  }

  #contains(path: string): boolean {
    return path === this.#prefix || path.startsWith(`${this.#prefix}/`)
  }
}
