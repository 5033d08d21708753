// A Worker as an application with users has it. It can also run an object's alarm some days later.

import {
  Ensemble as Base,
  deleteEnsemble,
  routeOf,
  signalWorker,
  type WorkerEnvironment,
} from '../../../src/cloudflare/index.ts'
import type { ObjectState, ObjectStorage } from '../../../src/cloudflare/platform.ts'

let wakes = 0

export class Ensemble extends Base {
  readonly #wake = ++wakes
  readonly #storage: ObjectStorage

  constructor(state: ObjectState, env: WorkerEnvironment) {
    super(state, env)
    this.#storage = state.storage
  }

  /** Runs each alarm at its time until none is set, and resolves with their days from now. */
  async #allAlarms(): Promise<number[]> {
    const { now } = Date
    const days: number[] = []
    while (days.length < 50) {
      const at = await this.#storage.getAlarm()
      if (at === null) break
      days.push(Math.round((at - now()) / 86_400_000))
      await this.#storage.deleteAlarm()
      Date.now = () => at
      await this.alarm().finally(() => Object.assign(Date, { now }))
    }
    return days
  }

  override async fetch(request: Request): Promise<Response> {
    const days = new URL(request.url).searchParams.get('days')
    if (days === null) return super.fetch(request)
    if (days === 'all') return Response.json(await this.#allAlarms())
    const { now } = Date
    Date.now = () => now() + Number(days) * 86_400_000
    await this.alarm().finally(() => Object.assign(Date, { now }))
    return Response.json(this.#wake)
  }
}

const signal = signalWorker({
  ice: async (_, route) => ({ iceServers: [{ urls: 'turn:turn.invalid', username: route, credential: 'fetched' }] }),
  async authorize({ url }, route) {
    const user = new URL(url).searchParams.get('user') ?? ''
    return route === (await routeOf(user)) && { owner: user, quota: 1000 }
  },
})

export default {
  async fetch(request: Request, env: WorkerEnvironment): Promise<unknown> {
    const { pathname, searchParams } = new URL(request.url)
    const user = searchParams.get('user') ?? ''
    if (pathname === '/delete') return Response.json(await deleteEnsemble(env, user))
    if (pathname !== '/alarm') return signal.fetch(request, env)
    return env.ENSEMBLES.get(env.ENSEMBLES.idFromName(await routeOf(user)) as never).fetch(request.url, {})
  },
}
