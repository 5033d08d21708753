// A Worker that runs one rule of the store's contract in a Durable Object.
import type { ObjectState, WorkerEnvironment } from '../../../src/cloudflare/platform.ts'
import { SqlStore } from '../../../src/cloudflare/sql-store.ts'
import { STORE_CONTRACT } from './store-contract.ts'

export class Ensemble {
  readonly #store: SqlStore

  constructor({ storage }: ObjectState) {
    this.#store = new SqlStore(storage, async () => undefined)
  }

  async fetch({ url }: Request): Promise<Response> {
    const { rule = '', key = '' } = Object.fromEntries(new URL(url).searchParams)
    const outcome = STORE_CONTRACT[rule]?.(this.#store, this.#store, key).then(() => 'holds', String)
    return new Response(await outcome)
  }
}

export default {
  fetch: ({ url }: Request, { ENSEMBLES }: WorkerEnvironment) =>
    ENSEMBLES.get(ENSEMBLES.idFromName('contract') as never).fetch(url, {}),
}
