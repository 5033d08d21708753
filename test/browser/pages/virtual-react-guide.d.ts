/** The tests' server makes this module from docs/guides/react.md. */
declare module 'virtual:react-guide' {
  export const examples: readonly (() => Promise<{ readonly App: import('react').ComponentType }>)[]
}
