/**
 * The base class of the objects that applications hold on to. It keeps Vue and Alpine from wrapping
 * them in a Proxy, through which private members cannot be read. Those frameworks wrap objects that
 * `Object.prototype.toString` reports as `[object Object]`, so this class sets a different tag.
 */
export abstract class Opaque {
  /**
   * The tag that `Object.prototype.toString` reports.
   *
   * @hidden
   */
  get [Symbol.toStringTag](): string {
    return 'Tabkeeper'
  }
}
