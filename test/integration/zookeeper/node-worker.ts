// A process that runs tasks as a client of the ZooKeeper servers in its argument.
import { setTimeout as sleep } from 'node:timers/promises'
import { builtPackage } from '../../fixtures/prebuilt.ts'

const { Keeper, nodeHost } = await builtPackage()
const keeper = await Keeper.open({ ensemble: 'app', server: process.argv[2] ?? '', host: await nodeHost() })
await keeper.queue('work').worker(
  {
    noop: (input) => input,
    async receipt(input, { alsoCommit }) {
      await sleep(200)
      // Each run commits a node of its own, so a task that completes twice leaves two.
      const name = `${input}-${process.pid}-${crypto.randomUUID()}`
      alsoCommit([{ op: 'create', path: `/receipts/${name}` }])
      return name
    },
  },
  { slots: 16 },
)
process.on('disconnect', () => process.exit())
process.send?.('ready')
