// Shrinks the replica's worker, which is half of what a page downloads, beyond what rolldown's
// minifier does. Terser inlines what is used once, and shortens the names of internal methods.
import type { Plugin } from 'rolldown'
import { type ESTree, parseSync, Visitor } from 'rolldown/utils'
import { minify } from 'terser'

/** The page calls the methods of this class by their names. */
const EXPOSED_CLASS = 'Service'

/**
 * The bundle begins with these modules and their imports. That keeps related code together, which
 * matters because gzip finds repetitions only within 32 KiB.
 */
const FIRST_IMPORTS = [
  'comlink',
  'idb',
  'croner',
  '@noble/hashes/legacy.js',
  '../src/sessions/server.ts',
  '../src/client/client.ts',
  '../src/task-dispatcher/leaders-dispatcher.ts',
  '../src/files/replica-files.ts',
  '../src/files/browser-store.ts',
  '../src/storage/claim.ts',
  '../src/zab/step.ts',
  '../src/replica/replica.ts',
  '../src/transport/open-peer-link.ts',
]

const nameOf = (key: ESTree.Node): string => (key.type === 'Identifier' ? key.name : '')

/**
 * Returns the property names that this module defines only as methods of classes, and only calls.
 * No stored record and no message can have such a property, because functions are not serialized.
 * Terser itself keeps the names that the platform uses.
 */
export function internalMethods(code: string): readonly string[] {
  const methods = new Set<string>()
  const kept = new Set<unknown>(['', 'constructor'])
  const callees = new Set<ESTree.Node>()
  let hasExposedClass = false
  new Visitor({
    MethodDefinition({ kind, key }) {
      if (kind === 'method') methods.add(nameOf(key))
      else kept.add(nameOf(key))
    },
    CallExpression({ callee }) {
      callees.add(callee)
    },
    MemberExpression(node) {
      if (!callees.has(node)) kept.add(nameOf(node.property))
    },
    Property({ key, value }) {
      if (!value.type.endsWith('FunctionExpression')) kept.add(nameOf(key))
    },
    PropertyDefinition({ key }) {
      kept.add(nameOf(key))
    },
    // A string may be used as a computed key.
    Literal({ value }) {
      kept.add(value)
    },
    TemplateElement({ value }) {
      kept.add(value.cooked)
    },
    VariableDeclarator({ id, init }) {
      if (nameOf(id) !== EXPOSED_CLASS || init?.type !== 'ClassExpression') return
      hasExposedClass = true
      for (const member of init.body.body) if ('key' in member) kept.add(nameOf(member.key))
    },
  }).visit(parseSync('worker.js', code).program)
  if (!hasExposedClass) throw new Error(`The worker has no class ${EXPOSED_CLASS}: update EXPOSED_CLASS.`)
  return [...methods].filter((name) => !kept.has(name))
}

/** The platform calls methods with these names, although no code mentions them. */
const IMPLICITLY_CALLED = ['toJSON', 'toString', 'valueOf', 'then', 'next', 'return', 'throw', 'handleEvent']

/**
 * Removes the internal methods that nothing calls, such as much of the client's API. They become
 * spaces, so that the source map stays valid.
 */
export function withoutUnusedMethods(code: string, internal: readonly string[]): string {
  const unused = new Set(internal.filter((name) => !IMPLICITLY_CALLED.includes(name)))
  const methods: ESTree.MethodDefinition[] = []
  new Visitor({
    MethodDefinition(node) {
      methods.push(node)
    },
    MemberExpression({ property }) {
      unused.delete(nameOf(property))
    },
  }).visit(parseSync('worker.js', code).program)
  let rest = code
  for (const { key, computed, start, end } of methods) {
    if (computed || !unused.has(nameOf(key))) continue
    rest = rest.slice(0, start) + rest.slice(start, end).replace(/./g, ' ') + rest.slice(end)
  }
  return rest === code ? code : withoutUnusedMethods(rest, internal)
}

/** The parts of croner that no schedule reaches. */
export const UNUSED_OF_CRONER: readonly RegExp[] = [
  // Croner's `match`, and what only its timers and its unused options need.
  /^\t\tlet \w+ = this\.fixedTimeRule === .*\n\t\tthis\.isFixedTime = .*$/m,
  /^\tmatch\(\w+, \w+\) \{\n\t\tif \(!\w+\.starYear[\s\S]*?^\t\}$/m,
  /^\t\tif \(this\.mode !== "auto"\) \{$[\s\S]*?^\t\t\}$/m,
  /this\.mode = \w+\?\.mode .*"single-value", /,
  /(?<=^\t\tswitch \(.*, this\.mode\) \{\n)[\s\S]*?(?=^\t\t\}$)/m,
  /^\t\tif \(this\.sloppyRanges\) .*\n\t\telse /m,
  /^\t\t.*"CronPattern: Syntax error, illegal stepping start \(NaN\)".*$/m,
  /^\tif \(\w+\) throw .*"Invalid date passed to fromTZ\(\)".*$/m,
  /^\tstatic DAY_NAMES_QUARTZ = \{$[\s\S]*?^\t\};$/m,
  // Croner's checks of arguments whose types are fixed, and its dates with a numeric zone.
  /^\t\tif \(.*"CronPattern: Invalid part specified: ".*$/m,
  /^\t\tif \(.*"CronPattern: Pattern has to be of type string.".*$/m,
  /^\t\telse throw .*"CronDate: Invalid type \(".*$/m,
  /(?<=^\tfromString\(\w+\) \{\n)\t\tif \(typeof this\.tz == "number"\) \{$[\s\S]*?^\t\t\} else /m,
  // Croner's dates in the device's own zone. Every schedule names its zone.
  /^\tif \(\w+ === void 0\) return \w+\(\w+\.getFullYear\(\), .*$/m,
  /^\t\telse this\.ms = \w+\.getMilliseconds\(\), this\.second = \w+\.getSeconds\(\), .*$/m,
  /^\t\tif \(\w+ \|\| this\.tz === void 0\) \{$[\s\S]*?^\t\t\} else /m,
  // Croner's checks for NaN of what a regular expression has matched as digits.
  /(?<=parseInt\(\w+, 10\);\n\t\t)this\.validateNotNaN\(.*illegal stepping: \(NaN\)"\), /,
]

/** What the worker does not use, but tree shaking leaves in it. */
const UNUSED_PARTS = [
  // The shortcuts of idb, such as `db.get`. The worker opens all its transactions explicitly.
  /^(?:const|var) readMethods\b[\s\S]*?^replaceTraps\([\s\S]*?^\}\)\);$/m,
  // Comlink's release of proxies, of which the worker creates none.
  /^(?:(?:const|var) proxyFinalizers = )?"FinalizationRegistry" in globalThis &&[\s\S]*?^\}\);$/m,
  ...UNUSED_OF_CRONER,
  // The details of Zab's marks, which only the tests print.
  /(?<=\bmark\(orders, "[\w-]+"), .*(?=\);$)/gm,
]

/** Replaces the parts by spaces, so that the source map stays valid. Throws if one is missing. */
export function withoutParts(code: string, parts: readonly RegExp[]): string {
  return parts.reduce((rest, part) => {
    if (rest.search(part) < 0) throw new Error(`The worker lacks ${part}: update UNUSED_PARTS.`)
    return rest.replace(part, (text) => text.replace(/./g, ' '))
  }, code)
}

/** Other workers stay as they are, because the bytes of `exchange.js` join the releases. */
export const shrinkWorker: Plugin = {
  name: 'tabkeeper:shrink-worker',
  transform: {
    filter: { id: /workers\/replica\.ts$/ },
    // The imports share the first line, so that the source map stays valid.
    handler: (code) => ({ code: FIRST_IMPORTS.map((name) => `import '${name}';`).join('') + code, map: null }),
  },
  async renderChunk(source, { name }) {
    if (name !== 'replica') return null
    const internal = internalMethods(source)
    // Declarations of one kind can be joined. The spaces keep the columns of the source map.
    const trimmed = withoutUnusedMethods(withoutParts(source, UNUSED_PARTS), internal).replace(/^const /gm, 'var   ')
    const { code, map } = await minify(trimmed, {
      module: true,
      ecma: 2020,
      compress: { passes: 3, inline: 1, keep_fargs: false },
      mangle: { properties: { regex: new RegExp(`^(${internal.join('|')})$`) } },
      sourceMap: true,
    })
    return { code: code as string, map: map as string }
  },
}
