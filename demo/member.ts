import { GossipChannel } from './gossip.ts'
import { OwnMember } from './own-member.ts'

/** A message from a frame to the page that contains it. */
export interface FrameMessage {
  readonly kind: 'member'
  readonly replica: number
}

/** Runs a frame: one member that shows nothing. */
export function runMember(): void {
  const member = new OwnMember('frame', new GossipChannel(), {
    opened: ({ replica }) => parent.postMessage({ kind: 'member', replica } satisfies FrameMessage, location.origin),
  })
  void member.run()
}
