import { type DoneBy, KeeperError } from '../src/index.ts'
import { h, plural, wait } from './dom.ts'
import type { MemberSession } from './own-member.ts'
import type { Roster } from './roster.ts'
import { QUEUE } from './tiles.ts'

/** Milliseconds between two reads of the list of guests. */
const GUESTS_EVERY = 1000

interface Device {
  readonly title: string
  tabs: number
  tiles: number
  isHere: boolean
}

/** Lists the devices and guests, each with its share of the picture. */
export class DevicesPanel {
  readonly #list: HTMLElement
  readonly #roster: Roster
  /** The id of this browser. It is empty until the page has had a session. */
  #own = ''
  /** The ids of the connected guests. */
  #guests: readonly string[] = []
  #drawn = ''

  constructor(list: HTMLElement, roster: Roster) {
    this.#list = list
    this.#roster = roster
  }

  /** The number of connected devices, including this one and the guests. */
  get count(): number {
    return new Set([this.#own, ...this.#roster.members.map(({ browser }) => browser), ...this.#guests]).size
  }

  /** Polls the guests while the session lasts. `changed` learns whether a guest has arrived. */
  async attach({ keeper, browser, signal }: MemberSession, changed: (arrived: boolean) => void): Promise<void> {
    this.#own = browser
    try {
      while (!signal.aborted) {
        const before = this.#guests
        const guests = await keeper.queue(QUEUE).guests()
        this.#guests = guests.flatMap(({ id, ended }) => (ended === null ? [id] : []))
        if (String(before) !== String(this.#guests)) changed(this.#guests.some((one) => !before.includes(one)))
        await wait(GUESTS_EVERY)
      }
    } catch (error) {
      // The session has ended. The next one calls this method again.
      if (!(error instanceof KeeperError)) throw error
    }
  }

  /** `makers` has an entry for each finished tile. */
  draw(makers: readonly DoneBy[]): void {
    const devices = new Map<string, Device>()
    const entry = (id: string, isGuest: boolean, phone: boolean): Device => {
      const title = id === this.#own ? 'This device' : isGuest ? 'A guest' : phone ? 'A phone' : 'Another browser'
      const device = devices.get(id) ?? { title, tabs: 0, tiles: 0, isHere: false }
      devices.set(id, device)
      return device
    }
    if (this.#own !== '') entry(this.#own, false, false).isHere = true
    for (const { browser, phone } of this.#roster.members) {
      const device = entry(browser, false, phone)
      device.tabs++
      device.isHere = true
    }
    for (const id of this.#guests) entry(id, true, false).isHere = true
    for (const { id, isGuest } of makers) entry(id, isGuest, false).tiles++
    const key = JSON.stringify([...devices.values()])
    if (key === this.#drawn) return
    this.#drawn = key
    this.#list.replaceChildren(...[...devices.values()].map((device) => row(device, makers.length)))
  }
}

function row({ title, tabs, tiles, isHere }: Device, total: number): HTMLElement {
  const share = total === 0 ? 0 : Math.round((tiles / total) * 100)
  const detail = !isHere ? ', gone' : tabs > 0 ? `, ${plural(tabs, 'tab')}` : ''
  return h(
    'li',
    { style: `--part: ${share}%` },
    h('span', {}, title + detail),
    h('span', { class: 'meter' }),
    h('span', { class: 'count' }, `${plural(tiles, 'tile')}, ${share} %`),
  )
}
