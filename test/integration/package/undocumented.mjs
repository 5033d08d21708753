// Prints the public methods of a declaration file that an editor shows without a word of
// documentation, and fails if there are any. The compiler is the one inside api-extractor:
// TypeScript 7 has no such interface.
import { createRequire } from 'node:module'

const compilerOf = createRequire(createRequire(import.meta.url).resolve('@microsoft/api-extractor/package.json'))
const ts = compilerOf('typescript')

const [file] = process.argv.slice(2)
const program = ts.createProgram([file], { lib: ['lib.esnext.d.ts', 'lib.dom.d.ts'], types: [], skipLibCheck: true })
const checker = program.getTypeChecker()
const source = program.getSourceFile(file)

/** Methods of an interface, or of a class and its instances, that are declared in this file. */
function methodsOf(symbol) {
  const sides = [checker.getDeclaredTypeOfSymbol(symbol)]
  if (symbol.flags & ts.SymbolFlags.Class) sides.push(checker.getTypeOfSymbol(symbol))
  return sides
    .flatMap((side) => checker.getPropertiesOfType(side))
    .filter(({ declarations: [first] = [] }) => first?.getSourceFile() === source)
    .filter(({ declarations: [first] }) => ts.isMethodDeclaration(first) || ts.isMethodSignature(first))
    .filter(({ name }) => !name.startsWith('__@'))
}

let checked = 0
for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(source))) {
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
  const { Class, Interface, Function: Callable } = ts.SymbolFlags
  const methods = symbol.flags & (Class | Interface) ? methodsOf(symbol) : []
  for (const one of symbol.flags & Callable ? [symbol] : methods) {
    checked++
    if (one.getDocumentationComment(checker).length > 0) continue
    console.error(one === symbol ? exported.name : `${exported.name}.${one.name}`)
    process.exitCode = 1
  }
}
if (checked === 0) throw new Error(`${file} declares no method.`)
