import { concat, equalBytes } from '../../../src/base/bytes.ts'
import { deliverEntries } from '../../../src/replica/delivery.ts'
import { readRecords, type ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import type { ReplicaServer } from '../../../src/sessions/orders.ts'
import { Violation } from '../violation.ts'

/** W9: a snapshot that was uploaded beside a log changes neither its tree nor its end. */
export function demandSameHistory(
  before: readonly ServerLogRecord[],
  after: readonly ServerLogRecord[],
  makeServer: () => ReplicaServer,
): void {
  const [had, has] = [before, after].map((records) => {
    const { base, chunks, entries, end, lineage } = readRecords(records, true)
    const tree = makeServer()
    tree.restore(base, chunks)
    deliverEntries(tree, entries)
    return { tree: concat([...tree.snapshot()]), end: JSON.stringify([end, lineage.at(-1)]) }
  })
  if (had === undefined || has === undefined || had.end !== has.end || !equalBytes(had.tree, has.tree))
    throw new Violation('W9', `a snapshot has changed the log:\n  ${had?.end}\n  ${has?.end}`)
}
