// Polyfills the symbols of `using` and `await using` where the platform lacks them, as Safari does.
// Compilers fall back to exactly these `Symbol.for` names. package.json lists this file under
// `sideEffects`, because bundlers would otherwise drop it.
for (const name of ['dispose', 'asyncDispose'] as const)
  if (Symbol[name] === undefined) Object.defineProperty(Symbol, name, { value: Symbol.for(`Symbol.${name}`) })
