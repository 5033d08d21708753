import { Command } from './command.ts'

const HIDE = `export async function resolve(name, context, next) {
  if (!name.startsWith('node-datachannel')) return next(name, context)
  throw Object.assign(new Error('not installed'), { code: 'ERR_MODULE_NOT_FOUND' })
}`
const moduleOf = (code: string): string => `data:text/javascript,${encodeURIComponent(code)}`

/** An environment in which the package for WebRTC seems not to be installed. */
export const WITHOUT_WEBRTC = {
  NODE_OPTIONS: `--import=${moduleOf(`import { register } from 'node:module'; register(${JSON.stringify(moduleOf(HIDE))})`)}`,
}

/** Runs `tabkeeper gateway` on a free port. */
export class GatewayProcess extends Command {
  constructor(args: readonly string[], env: Record<string, string> = {}, blocksMax?: number) {
    super(['gateway', '--listen', '127.0.0.1:0', ...args], { env, blocksMax })
  }
}
