import { KeeperError } from '../src/index.ts'
import type { Status } from './gossip.ts'
import type { MemberSession } from './own-member.ts'

/** Milliseconds for which this page leads before it offers to hand the lead over. */
const LED_ENOUGH = 6000

/**
 * A page that kills its own replica shows no new tiles until it has joined again. So if it is
 * elected after a kill, it hands the lead to another voter, provided that one of its frames votes.
 */
export class Handover {
  #asked = 0
  #led = { epoch: 0, since: 0 }

  /**
   * Whether to request a handover now: once in an epoch, when all voters are here, at least three.
   * The request waits a while, so that visitors can read what became of the killed leader.
   */
  isDue({ replica, leader, epoch, voters }: Status, frames: readonly number[], here: readonly number[]): boolean {
    if (leader !== replica) return false
    if (this.#led.epoch !== epoch) this.#led = { epoch, since: performance.now() }
    const patient = performance.now() - this.#led.since > LED_ENOUGH
    const whole = voters.length >= 3 && voters.every((voter) => here.includes(voter))
    return epoch > this.#asked && whole && patient && frames.some((frame) => voters.includes(frame))
  }

  /**
   * Requests the handover. Never rejects: if no other member takes the lead, this page keeps it.
   */
  async ask({ keeper }: MemberSession, epoch: number): Promise<void> {
    this.#asked = epoch
    try {
      await keeper.stepDown()
    } catch (error) {
      if (!(error instanceof KeeperError)) throw error
    }
  }
}
