import type { FramePipe } from '../../../src/base/frame-pipe.ts'
import { createLink } from '../../../src/task-model/guest-links.ts'
import type { GuestNetwork } from '../../../src/task-model/guest-types.ts'
import type { Handler } from '../../../src/task-model/task-types.ts'
import { GuestRunner } from '../../../src/task-worker/guests/guest-runner.ts'
import { PageExecutor } from '../../../src/task-worker/runners/page-executor.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { Device, dataChannel } from './device.ts'
import type { VirtualPool, VirtualTab } from './virtual-pool.ts'

function pipeOver(channel: RTCDataChannel): FramePipe {
  const pipe: FramePipe = {
    onframe: null,
    onclose: null,
    send: (frame) => channel.send(frame),
    close: () => channel.close(),
  }
  channel.onmessage = ({ data }) => pipe.onframe?.(new Uint8Array(data))
  return pipe
}

/** Adds so many guests, or these, with one slot each, which the pool's first tab serves. */
export async function addGuests(
  pool: VirtualPool,
  guests: number | readonly Device[],
  handlerOn: (device: Device) => Handler<never, unknown>,
): Promise<void> {
  const { world, shape } = pool
  const member = pool.tabs[0] as VirtualTab
  const devices =
    typeof guests === 'number' ? Array.from({ length: guests }, () => new Device(world, shape.mbit ?? 1000)) : guests
  const listen: GuestNetwork['listen'] = (_, accept) => {
    for (const device of devices) {
      const [near, far] = dataChannel(device, member.device, shape.roundTrip / 2)
      accept(pipeOver(far))
      const clock = { now: () => world.now, after: device.after }
      new GuestRunner(pipeOver(near), {
        ...{ executor: new PageExecutor({ work: handlerOn(device) }, clock), slots: 1 },
        ...{ clock, nextTurn: (act) => void device.after(0, act) },
        ...{ welcomed: () => undefined },
      })
    }
  }
  const context = { ...member.connect(), guestNetwork: async () => ({ ensemble: 'pool', listen }) }
  await pool.until(createLink(context, { queue: 'job', tasks: ['work'] }, 'pool'))
  await pool.until(new TaskQueue(context, 'job').serveGuests({ check: () => true }))
}
