import { GossipChannel } from './gossip.ts'
import { OwnMember } from './own-member.ts'

/** A message from a frame to the page that contains it. */
export interface FrameMessage {
  readonly kind: 'member'
  /** Null if the frame cannot join. */
  readonly replica: number | null
}

/** Runs a frame: one member that shows nothing. */
export function runMember(): void {
  const report = (replica: number | null): void =>
    parent.postMessage({ kind: 'member', replica } satisfies FrameMessage, location.origin)
  const member = new OwnMember('frame', new GossipChannel(), {
    opened: ({ replica }) => report(replica),
    failed: () => report(null),
  })
  void member.run()
}
