// Lists the options in docs/api-report: every optional parameter of a call, and every property of
// an object that a call takes, at any depth.
import { readdirSync, readFileSync } from 'node:fs'
import { type ESTree, parseSync } from 'rolldown/utils'

export interface ApiOption {
  /** The call and the way to the option, such as `TaskQueue.add retry.backoff.max`. */
  readonly name: string
  /** The type that declares it, such as `BackoffOptions max`. In an inline type, this is `name`. */
  readonly declared: string
}

interface Property {
  readonly key: string
  readonly owner: string | undefined
  readonly type: ESTree.Node | undefined
}

/** These types have no options of their own. */
const VALUES = new Set([
  // Calls take these as data, or as implementations of an interface.
  ...'Acl Envelope HandlerWorker Handlers KeeperHost KeyPair Op Read ReadOp ReplicaId RTCIceServer'.split(' '),
  ...'ServiceInstance SessionId Signaling StandardSchema WorkerEnvironment Zxid'.split(' '),
  // These repeat calls of `Keeper`, or of the platform.
  ...'KeeperBase TypedEventTarget ZnodeClient'.split(' '),
])

const nameOf = (node: ESTree.Node | null | undefined): string =>
  node?.type === 'Identifier' ? node.name : node?.type === 'Literal' ? String(node.value) : ''

/** Lists the options of one report. Types that it imports are listed with their own report. */
export function optionsIn(report: string): ApiOption[] {
  const { program, errors } = parseSync('report.d.ts', report)
  if (errors.length > 0) throw new Error(`The API report does not parse: ${errors[0]?.message}`)
  const declarations = program.body.flatMap((node): ESTree.Node[] => {
    const inner = node.type === 'ExportNamedDeclaration' ? node.declaration : node
    return inner?.type === 'VariableDeclaration' ? inner.declarations : inner ? [inner] : []
  })
  const idOf = (node: ESTree.Node): string => ('id' in node ? nameOf(node.id) : '')
  const types = new Map(declarations.map((node) => [idOf(node), node]))
  const found = new Map<string, ApiOption>()

  function keysOf(node: ESTree.Node | undefined): string[] {
    if (node?.type === 'TSUnionType') return node.types.flatMap(keysOf)
    if (node?.type === 'TSTypeOperator') return propertiesOf(node.typeAnnotation).map(({ key }) => key)
    return node?.type === 'TSLiteralType' ? [nameOf(node.literal)] : []
  }

  function referenced(name: string, [first, second]: readonly ESTree.Node[] = []): Property[] {
    // A job is passed as a handle. Unlike those of VALUES, its own calls have options.
    if (VALUES.has(name) || name === 'Job') return []
    if (['Pick', 'Omit', 'Exclude'].includes(name))
      return propertiesOf(first).filter(({ key }) => keysOf(second).includes(key) === (name === 'Pick'))
    if (name === 'Record') return propertiesOf(second)
    if (['Partial', 'Readonly', 'Required', 'NoInfer', 'Array', 'ReadonlyArray'].includes(name))
      return propertiesOf(first)
    return propertiesOf(types.get(name), name.replace(/_\d$/, ''))
  }

  function propertiesOf(node: ESTree.Node | null | undefined, owner?: string): Property[] {
    switch (node?.type) {
      case 'TSPropertySignature':
      case 'TSMethodSignature': {
        const type = 'typeAnnotation' in node ? node.typeAnnotation?.typeAnnotation : undefined
        return [{ key: nameOf(node.key), owner, type }]
      }
      case 'TSInterfaceDeclaration':
        return [...node.extends, ...node.body.body].flatMap((one) => propertiesOf(one, owner))
      case 'TSInterfaceHeritage':
        return referenced(nameOf(node.expression), node.typeArguments?.params)
      case 'TSTypeReference':
        return referenced(nameOf(node.typeName), node.typeArguments?.params)
      case 'TSTypeLiteral':
        return node.members.flatMap((one) => propertiesOf(one, owner))
      case 'TSUnionType':
      case 'TSIntersectionType':
        return node.types.flatMap((one) => propertiesOf(one, owner))
      case 'TSConditionalType':
        return [node.trueType, node.falseType].flatMap((one) => propertiesOf(one, owner))
      case 'TSArrayType':
        return propertiesOf(node.elementType, owner)
      case 'TSIndexedAccessType':
        if (node.objectType.type === 'TSMappedType') return propertiesOf(node.objectType, owner)
        if (node.indexType.type !== 'TSLiteralType') return []
        return propertiesOf(node.objectType)
          .filter(({ key }) => keysOf(node.indexType).includes(key))
          .flatMap(({ type }) => propertiesOf(type))
      case 'TSMappedType': {
        // `{ [K in keyof T]?: T[K] }` has the properties of T.
        const [value] = node.typeAnnotation?.type === 'TSUnionType' ? node.typeAnnotation.types : [node.typeAnnotation]
        const copiesType = value?.type === 'TSIndexedAccessType'
        return propertiesOf(copiesType ? node.constraint : node.typeAnnotation, owner)
      }
      case 'TSTypeAliasDeclaration':
      case 'TSTypeAnnotation':
      case 'TSTypeOperator':
      case 'TSParenthesizedType':
        return propertiesOf(node.typeAnnotation, owner)
      default:
        return []
    }
  }

  function addProperties(prefix: string, node: ESTree.Node | null | undefined, outer: readonly unknown[]): void {
    if (outer.includes(node)) return
    for (const { key, owner, type } of propertiesOf(node)) {
      const name = prefix + key
      if (!found.has(name)) found.set(name, { name, declared: owner ? `${owner} ${key}` : name })
      addProperties(`${name}.`, type, [...outer, node])
    }
  }

  function addCalls(call: string, node: ESTree.Node | null | undefined): void {
    if (!node || VALUES.has(call) || call.endsWith('Error.constructor')) return
    if ('accessibility' in node && node.accessibility === 'private') return
    if ('params' in node) {
      for (const parameter of node.params as ESTree.Node[]) {
        if (parameter.type !== 'Identifier' && parameter.type !== 'ObjectPattern') continue
        const { optional, typeAnnotation } = parameter as { optional?: boolean; typeAnnotation?: ESTree.Node }
        const name = `${call} ${nameOf(parameter)}`
        if (optional && propertiesOf(typeAnnotation).length === 0 && !name.endsWith(' options'))
          found.set(name, { name, declared: name })
        addProperties(`${call} `, typeAnnotation, [])
      }
    } else if (node.type === 'MethodDefinition') addCalls(call, node.value)
    else if (node.type === 'VariableDeclarator') addCalls(call, node.id.typeAnnotation)
    else if (node.type === 'TSTypeAnnotation') addCalls(call, node.typeAnnotation)
    else {
      for (const member of membersOf(node)) {
        if (member.type === 'MethodDefinition' || member.type === 'TSMethodSignature')
          addCalls(`${call}.${nameOf(member.key)}`, member)
      }
    }
  }

  function membersOf(node: ESTree.Node): readonly ESTree.Node[] {
    if (node.type === 'ClassDeclaration' || node.type === 'TSInterfaceDeclaration') return node.body.body
    if (node.type === 'TSTypeAliasDeclaration') return membersOf(node.typeAnnotation)
    if (node.type === 'TSIntersectionType') return node.types.flatMap(membersOf)
    return node.type === 'TSTypeLiteral' ? node.members : []
  }

  for (const node of declarations) addCalls(idOf(node).replace(/_\d$/, ''), node)
  return [...found.values()]
}

/** Lists the options of all entry points. */
export function apiOptions(): ApiOption[] {
  const folder = new URL('../../../docs/api-report/', import.meta.url)
  return readdirSync(folder).flatMap((file) => optionsIn(readFileSync(new URL(file, folder), 'utf8')))
}
