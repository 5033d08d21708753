import type { ZnodeClient } from '../src/client/api.ts'

/** One thing to measure, the same for every ensemble. Runs in Node and in a page. */
export interface Workload {
  readonly op: 'setData' | 'getData'
  /** The number of requests in flight: as many loops run, each waiting for its own reply. */
  readonly inFlight: number
  /** Bytes of data in the znode. */
  readonly size: number
  readonly warmUpMs: number
  readonly measureMs: number
}

/** The result of one run. Latencies are those of the client's calls: milliseconds, sorted. */
export interface Sample {
  readonly opsPerSecond: number
  readonly latencies: readonly number[]
  /** The number of all calls, those for warming up included. */
  readonly calls: number
  /** CPU time of the whole browser for each call, in milliseconds; null if it is unknown. */
  readonly cpuMsPerCall?: number | null
}

const PATH = '/bench'

export async function prepare(client: ZnodeClient, size: number): Promise<void> {
  if (await client.exists(PATH)) await client.setData(PATH, new Uint8Array(size))
  else await client.create(PATH, new Uint8Array(size))
}

export async function measure(client: ZnodeClient, workload: Workload): Promise<Sample> {
  const data = new Uint8Array(workload.size)
  const call = workload.op === 'setData' ? () => client.setData(PATH, data) : () => client.getData(PATH)
  const latencies: number[] = []
  let calls = 0
  const start = performance.now() + workload.warmUpMs
  const end = start + workload.measureMs
  const loop = async () => {
    for (let sent = performance.now(); sent < end;) {
      await call()
      calls++
      const answered = performance.now()
      if (sent >= start && answered <= end) latencies.push(answered - sent)
      sent = answered
    }
  }
  await Promise.all(Array.from({ length: workload.inFlight }, loop))
  latencies.sort((a, b) => a - b)
  return { opsPerSecond: (latencies.length * 1000) / workload.measureMs, latencies, calls }
}

/**
 * Adds to the sample of `run` the CPU time that it took. `cpu` returns the CPU time so far, in
 * milliseconds.
 */
export async function withCpu<T extends Sample>(cpu: () => number | null, run: () => Promise<T>): Promise<T> {
  const before = cpu()
  const sample = await run()
  const after = cpu()
  return { ...sample, cpuMsPerCall: before === null || after === null ? null : (after - before) / sample.calls }
}

/**
 * Milliseconds. A tab writes to its journal this long after it was opened for the first time. The
 * benches wait for it, to measure what a user has for the rest of the day.
 */
export const SETTLED_AFTER = 62_000

/** Writes with 1, 64 and 512 in flight, and reads with 64. */
export const WORKLOADS: readonly Workload[] = (
  [
    ['setData', 1],
    ['setData', 64],
    ['setData', 512],
    ['getData', 64],
  ] as const
).map(([op, inFlight]) => ({ op, inFlight, size: 100, warmUpMs: 1_000, measureMs: 3_000 }))
