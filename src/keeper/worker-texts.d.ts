/**
 * The source code of a worker, as one module without imports. The build generates it in
 * scripts/worker-texts.ts.
 */
declare module 'virtual:worker/*' {
  const text: string
  export default text
}
