import type { Labels } from '../src/index.ts'
import { h } from './dom.ts'
import type { MemberSession } from './own-member.ts'

/** Paints the picture on the tabs with these labels. Returns seconds, or null if it was replaced. */
type TimedRun = (requires: Labels) => Promise<number | null>

interface Lap {
  readonly title: string
  readonly requires: Labels
  seconds: number | null
}

/**
 * Measures the speed-up by painting the same picture twice: on this device alone and then on all
 * devices. Without a second device, it compares this tab with all tabs.
 */
export async function race(into: HTMLElement, own: MemberSession, devices: number, tabs: number, run: TimedRun) {
  const [first, requires, second] =
    devices > 1
      ? (['This device alone', { device: own.browser }, `${devices} devices`] as const)
      : (['This tab alone', { tab: own.name }, `${tabs} tabs`] as const)
  const alone: Lap = { title: first, requires, seconds: null }
  const together: Lap = { title: second, requires: {}, seconds: null }
  const show = (verdict: string): void => {
    const longest = Math.max(alone.seconds ?? 0, together.seconds ?? 0, 0.001)
    const rows = [alone, together].map(({ title, seconds }) =>
      h(
        'li',
        { style: `--part: ${((seconds ?? 0) / longest) * 100}%` },
        h('span', {}, title),
        h('span', { class: 'meter' }),
        h('span', { class: 'count' }, seconds === null ? '…' : `${seconds.toFixed(1)} s`),
      ),
    )
    into.replaceChildren(h('p', { id: 'verdict' }, verdict), h('ul', { class: 'bars' }, ...rows))
  }
  try {
    for (const lap of [alone, together]) {
      show(`Painting: ${lap.title.toLowerCase()}…`)
      lap.seconds = await run(lap.requires)
      if (lap.seconds === null) return
    }
  } finally {
    if (alone.seconds === null || together.seconds === null) show('The measurement was interrupted.')
    else show(verdictOf(alone.seconds / together.seconds, second))
  }
}

function verdictOf(ratio: number, who: string): string {
  if (ratio >= 1.05) return `${who} were ${ratio.toFixed(1)} times as fast.`
  return `${who} were no faster. That happens if they share a busy processor.`
}
