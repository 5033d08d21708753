/**
 * True if the platform has `localStorage`. Code that also runs in Node asks this first: Node has
 * only a placeholder, which is not enumerable, and prints a warning when it is read.
 */
export const hasLocalStorage = (): boolean => Object.prototype.propertyIsEnumerable.call(globalThis, 'localStorage')
