import { h } from './dom.ts'
import type { FrameMessage } from './member.ts'
import { pageAddress } from './open-keeper.ts'

/** Members in frames of this page: each has its own worker, database and session. */
export class Frames {
  readonly #home: HTMLElement
  readonly #frames = new Map<HTMLIFrameElement, number | null>()

  constructor(home: HTMLElement) {
    this.#home = home
    addEventListener('message', ({ data, source, origin }: MessageEvent<FrameMessage>) => {
      if (origin !== location.origin || data?.kind !== 'member') return
      for (const frame of this.#frames.keys()) {
        if (frame.contentWindow === source) this.#frames.set(frame, data.replica)
      }
    })
  }

  add(): void {
    // The style sheet makes the frame small and moves it out of sight, but does not use `display:
    // none`: a browser may slow down a frame without a layout.
    const frame = h('iframe', { src: pageAddress({ member: '' }), title: 'A member of the ensemble', tabindex: -1 })
    this.#frames.set(frame, null)
    this.#home.append(frame)
  }

  /** The number of frames, including those that have not joined yet. */
  get count(): number {
    return this.#frames.size
  }

  has(replica: number): boolean {
    return [...this.#frames.values()].includes(replica)
  }

  /**
   * Removes a frame as a crash would. A browser fires `pagehide` in a frame that is removed, and a
   * member says goodbye then. So no listener gets that event: the member tells no other one, and
   * hands nothing over.
   */
  kill(replica: number): void {
    for (const [frame, own] of this.#frames) {
      if (own !== replica) continue
      frame.contentWindow?.addEventListener('pagehide', (event) => event.stopImmediatePropagation(), { capture: true })
      frame.remove()
      this.#frames.delete(frame)
    }
  }
}
