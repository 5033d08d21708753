// A Worker as an application with users has it. It can also run an object's alarm some days later.
import {
  Ensemble as Base,
  deleteEnsemble,
  routeOf,
  signalWorker,
  type WorkerEnvironment,
} from '../../../src/cloudflare/index.ts'

let wakes = 0

export class Ensemble extends Base {
  readonly #wake = ++wakes

  override async fetch(request: Request): Promise<Response> {
    const days = new URL(request.url).searchParams.get('days')
    if (days === null) return super.fetch(request)
    const { now } = Date
    Date.now = () => now() + Number(days) * 86_400_000
    await this.alarm().finally(() => Object.assign(Date, { now }))
    return Response.json(this.#wake)
  }
}

const signal = signalWorker({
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
