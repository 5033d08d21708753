import { listed, setText, svg } from './dom.ts'
import { colourOf } from './names.ts'
import { type Box, CENTRE, discOf, labelOf, NODE, placeOf, SIZE, scaleOf } from './ring-layout.ts'
import type { MemberHere, Roster } from './roster.ts'
import type { Status } from './status.ts'

const CROWN = 'M-12 5 L-15 -7 L-7 -1 L0 -11 L7 -1 L15 -7 L12 5 Z'

interface Spot {
  readonly replica: number
  readonly x: number
  readonly y: number
  readonly name: number | null
  readonly member: MemberHere | null
}

/**
 * Draws the ensemble: as this page's replica sees it if there is one, with what the other members
 * say of themselves.
 */
export class Ring {
  readonly #root: SVGSVGElement
  readonly #hint: HTMLElement
  readonly #roster: Roster
  readonly #calm = matchMedia('(prefers-reduced-motion: reduce)')
  #committed = ''
  #drawn = ''

  constructor(root: SVGSVGElement, hint: HTMLElement, roster: Roster) {
    this.#root = root
    this.#hint = hint
    this.#roster = roster
    root.setAttribute('viewBox', `0 0 ${SIZE.width} ${SIZE.height}`)
  }

  draw(now: Status | null, own: number | null): void {
    const spots = this.#spots(now, own)
    const waiting = hintOf(now, own, this.#roster.members.length)
    setText(this.#hint, waiting ?? '')
    const links = this.#links(now, spots)
    const leader = now?.leader ?? null
    const shown = spots.map(({ replica, name, member }) => [replica, name, member !== null])
    const key = JSON.stringify([shown, links, leader, own, now?.voters])
    if (key !== this.#drawn) {
      this.#drawn = key
      const scale = scaleOf(spots.length)
      this.#root.replaceChildren(
        svg('g', {}, ...links.map(([a, b]) => this.#line(spots, a, b, leader))),
        svg('g', { class: 'pulses' }),
        ...spots.map((spot) => this.#node(spot, scale, now, own)),
        ...this.#labels(spots, scale, now, own),
      )
      this.#root.setAttribute('aria-label', this.#words(spots, now))
    }
    if (now !== null && this.#committed !== now.committed) {
      if (this.#committed !== '') this.#pulse(spots, links, leader)
      this.#committed = now.committed
    }
  }

  /** The places of all members, and of those that were killed or are missing voters, so that the gap shows. */
  #spots(now: Status | null, own: number | null): Spot[] {
    const members = this.#roster.members
    const known = new Map(members.map((member) => [member.replica, member]))
    const all = new Set<number>([...known.keys(), ...this.#roster.dropped, ...(now?.voters ?? [])])
    if (own !== null) all.add(own)
    const order = [...all].sort((a, b) => (this.#roster.nameOf(a) ?? 1e9) - (this.#roster.nameOf(b) ?? 1e9) || a - b)
    return order.map((replica, i) => ({
      replica,
      ...placeOf(i, order.length),
      name: this.#roster.nameOf(replica),
      member: known.get(replica) ?? null,
    }))
  }

  #links(now: Status | null, spots: readonly Spot[]): [number, number][] {
    const found = new Map<string, [number, number]>()
    const add = (a: number, b: number): void => {
      found.set(`${Math.min(a, b)}-${Math.max(a, b)}`, [a, b])
    }
    for (const peer of now?.links ?? []) add(now?.replica ?? 0, peer)
    for (const { member } of spots) for (const peer of member?.status?.links ?? []) add(member?.replica ?? 0, peer)
    const here = new Set(spots.filter(({ member }) => member !== null).map(({ replica }) => replica))
    return [...found.values()].filter(([a, b]) => here.has(a) && here.has(b))
  }

  #line(spots: readonly Spot[], a: number, b: number, leader: number | null): SVGElement {
    const [from, to] = [at(spots, a), at(spots, b)]
    const kind = a === leader || b === leader ? 'link led' : 'link'
    return svg('line', { class: kind, x1: from.x, y1: from.y, x2: to.x, y2: to.y })
  }

  #node(spot: Spot, scale: number, now: Status | null, own: number | null): SVGElement {
    const { replica, x, y, name, member } = spot
    const votes = now?.voters.includes(replica) ?? false
    const kind = member === null ? 'node gone' : votes ? 'node voter' : 'node observer'
    const style = name === null ? null : `--tint: ${colourOf(name)}`
    return svg(
      'g',
      { class: kind, transform: `translate(${x} ${y}) scale(${scale})`, style },
      ...(own === replica ? [svg('circle', { class: 'own', r: NODE + 5 })] : []),
      svg('circle', { class: 'disc', r: NODE }),
      svg('text', { class: 'node-letter', y: 7, 'text-anchor': 'middle' }, this.#roster.letterOf(replica)),
      ...(leads(spot, now) ? [svg('path', { class: 'crown', d: CROWN, transform: `translate(0 ${-NODE - 9})` })] : []),
    )
  }

  #labels(spots: readonly Spot[], scale: number, now: Status | null, own: number | null): SVGElement[] {
    const taken = spots.map((spot) => discOf(spot, scale, leads(spot, now)))
    return spots.flatMap((spot, index) => {
      // As long as this page has heard of no member, it cannot say that one is missing.
      const isGone = spot.member === null && this.#roster.members.length > 0
      const text = spot.replica === own ? 'this page' : leads(spot, now) ? 'leader' : isGone ? 'gone' : ''
      if (text === '') return []
      const box = labelOf(text, taken[index] as Box, taken)
      taken.push(box)
      return [svg('text', { class: 'node-role', x: box.x, y: box.y + 5, 'text-anchor': 'middle' }, text)]
    })
  }

  #words(spots: readonly Spot[], now: Status | null): string {
    if (now === null) return 'The ensemble is forming.'
    const here = spots.filter(({ member }) => member !== null)
    const others = here.filter(({ replica }) => replica !== now.leader).map((one) => this.#roster.letterOf(one.replica))
    const absent = spots.filter(({ member }) => member === null).map((one) => this.#roster.letterOf(one.replica))
    const gone = here.length > 0 ? absent : []
    const lead = now.leader === null ? 'Nobody leads' : `Member ${this.#roster.letterOf(now.leader)} leads`
    const rest = others.length > 0 ? `; ${listed(others)} follow` : ''
    return `${lead}${rest}${gone.length > 0 ? `; ${listed(gone)} voted and is gone` : ''}.`
  }

  /** Shows a commit that travels from the leader to the other members. */
  #pulse(spots: readonly Spot[], links: readonly [number, number][], leader: number | null): void {
    if (this.#calm.matches || leader === null || document.hidden) return
    const group = this.#root.querySelector('.pulses')
    for (const [a, b] of links) {
      if (a !== leader && b !== leader) continue
      const [from, to] = [at(spots, leader), at(spots, a === leader ? b : a)]
      const dot = svg('circle', { class: 'pulse', r: 4.5 })
      group?.append(dot)
      const steps = [from, to].map(({ x, y }) => ({ transform: `translate(${x}px, ${y}px)` }))
      dot.animate(steps, { duration: 380, easing: 'ease-in-out' }).onfinish = () => dot.remove()
    }
  }
}

const leads = ({ replica, member }: Spot, now: Status | null): boolean => now?.leader === replica && member !== null

const at = (spots: readonly Spot[], replica: number): { readonly x: number; readonly y: number } =>
  spots.find((spot) => spot.replica === replica) ?? CENTRE

function hintOf(now: Status | null, own: number | null, members: number): string | null {
  if (now === null || members === 0) return 'Starting…'
  if (now.leader === null) return 'The others elect a leader…'
  if (own === null) return 'This page’s member is down and will rejoin.'
  return members === 1 ? 'More tabs join in a moment…' : null
}
