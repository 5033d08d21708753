/**
 * Finds the strongly connected components of a graph: the sets of nodes that can all reach each
 * other. It explores the graph on demand, and visits each node and edge once, however many nodes
 * are asked for. It uses the path-based algorithm without recursion, because a chain may be long.
 */
export class Cycles {
  /** The work so far, in nodes and edges. */
  steps = 0
  /** The component of each node that has been visited. */
  readonly components = new Map<string, readonly string[]>()
  readonly #edgesOf: (node: string) => readonly string[]

  constructor(edgesOf: (node: string) => readonly string[]) {
    this.#edgesOf = edgesOf
  }

  /** Visits all that `root` can reach, and returns its component. */
  componentOf(root: string): readonly string[] {
    const { components } = this
    // `open` has the visited nodes without a component, and `starts` the positions in it at which
    // a component may begin.
    const open: string[] = []
    const positions = new Map<string, number>()
    const starts: number[] = []
    const path: { readonly position: number; readonly edges: Iterator<string> }[] = []
    const follow = (node: string): void => {
      if (components.has(node)) return
      const position = positions.get(node) ?? open.length
      if (position === open.length) {
        open.push(node)
        positions.set(node, position)
        starts.push(position)
        path.push({ position, edges: this.#edgesOf(node).values() })
      }
      while ((starts.at(-1) ?? 0) > position) starts.pop()
    }
    follow(root)
    for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
      this.steps++
      const edge = last.edges.next()
      if (edge.done !== true) follow(edge.value)
      else if (path.pop()?.position === starts.at(-1)) {
        const component = open.splice(starts.pop() as number)
        for (const node of component) components.set(node, component)
      }
    }
    return components.get(root) as readonly string[]
  }
}
