/**
 * Returns the path of a node's parent; `/` is its own parent. A path may end in a slash when a
 * sequential node is created, and its parent is then the part before that slash.
 */
export function parentOf(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash <= 0 ? '/' : path.slice(0, slash)
}
