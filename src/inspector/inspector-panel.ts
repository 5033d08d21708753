import type { Inspection, Keeper, ReplicaId } from '../index.ts'
import { h, setText } from './dom.ts'
import type { InspectorOptions, InspectorView } from './index.ts'
import { MembersView } from './members.ts'
import { NodesView } from './nodes.ts'
import { NoticesView } from './notices.ts'
import { QueuesView } from './queues.ts'
import type { Scene, View } from './scene.ts'
import { STYLE } from './style.ts'
import { aboutState } from './words.ts'

const TITLES: Readonly<Record<InspectorView, string>> = {
  members: 'Members',
  queues: 'Queues',
  nodes: 'Nodes',
  notices: 'Notices',
}
const NAMES = Object.keys(TITLES) as InspectorView[]

/** Renders the inspector into a new shadow root of `host`. Returns a function that stops it. */
export function drawPanel(host: HTMLElement, keeper: Keeper, options: InspectorOptions): () => void {
  const panel = new Panel(host, keeper, options)
  return () => panel.close()
}

/**
 * The inspector's frame: a header with the connection state, the tabs, and the selected view. The
 * inspector is a debugging UI for a keeper, a page's connection to its ensemble. `h` creates an
 * element.
 */
class Panel {
  readonly #host: HTMLElement
  readonly #keeper: Keeper
  /** The context that all views share. */
  readonly #scene: Scene
  readonly #over = new AbortController()
  readonly #observer: IntersectionObserver | null
  readonly #views = new Map<InspectorView, View>()
  readonly #tabs = new Map<InspectorView, HTMLButtonElement>()
  /** The container of the selected view. */
  readonly #place = h('div', { role: 'tabpanel', id: 'view' })
  readonly #state = h('span', { class: 'pill', role: 'status' })
  readonly #banner = h('p', { class: 'banner' })
  /** The badge with the number of notices that the user has not seen. */
  readonly #unseen = h('span', { class: 'tag failed', hidden: true })
  /** False if this page is only a client, which `inspect` reports as replica 0. */
  #hasReplica = true
  /** The names of devices, by the ids of their replicas. */
  #devices: Inspection['devices'] = {}
  #view: InspectorView
  /** True while the inspector is within the viewport. */
  #isSeen = false

  constructor(host: HTMLElement, keeper: Keeper, { view = 'members', readOnly = false, nameOf }: InspectorOptions) {
    this.#host = host
    this.#keeper = keeper
    this.#view = view
    const name = (replica: ReplicaId): string => nameOf?.(replica) ?? this.#devices?.[replica] ?? `replica ${replica}`
    this.#scene = { keeper, readOnly, nameOf: name, inspect: () => this.#inspect() }
    const { signal } = this.#over
    // The notices view is created now, so that it collects notices before its tab is opened.
    this.#views.set(
      'notices',
      new NoticesView(this.#scene, signal, (count) => {
        this.#unseen.hidden = count === 0
        setText(this.#unseen, String(count))
      }),
    )
    this.#draw()
    keeper.addEventListener('state', ({ detail }) => this.#showState(detail.reason), { signal })
    this.#showState('')
    // Inspect once now, only to initialize `#hasReplica` and `#devices`.
    this.#inspect().catch(() => undefined)

    const page = host.ownerDocument
    page.addEventListener('visibilitychange', () => this.#turn(), { signal })
    const Observer = page.defaultView?.IntersectionObserver
    this.#isSeen = Observer === undefined
    this.#observer =
      Observer === undefined
        ? null
        : new Observer((entries) => {
            this.#isSeen = entries.at(-1)?.isIntersecting === true
            this.#turn()
          })
    this.#observer?.observe(host)
    this.#select(view, false)
  }

  close(): void {
    this.#over.abort()
    this.#observer?.disconnect()
    for (const view of this.#views.values()) view.turn(false)
  }

  async #inspect(): Promise<Inspection> {
    const now = await this.#keeper.inspect()
    this.#hasReplica = now.replica !== 0
    this.#devices = now.devices
    return now
  }

  #draw(): void {
    const root = this.#host.attachShadow({ mode: 'open' })
    // A Content Security Policy without 'unsafe-inline' blocks a `style` element, but not a
    // constructed style sheet.
    const Sheet = this.#host.ownerDocument.defaultView?.CSSStyleSheet ?? CSSStyleSheet
    const sheet = new Sheet()
    sheet.replaceSync(STYLE)
    root.adoptedStyleSheets = [sheet]
    const tabs = NAMES.map((name) => {
      const button = h(
        'button',
        { type: 'button', role: 'tab', id: name, 'aria-controls': 'view', click: () => this.#select(name, true) },
        TITLES[name],
      )
      if (name === 'notices') button.append(' ', this.#unseen)
      this.#tabs.set(name, button)
      return button
    })
    const list = h(
      'div',
      { role: 'tablist', 'aria-label': 'Parts', keydown: (event: KeyboardEvent) => this.#key(event) },
      ...tabs,
    )
    const title = h('header', {}, h('b', { class: 'cut' }, this.#keeper.ensemble), this.#state, list)
    root.append(h('div', { class: 'inspector' }, title, this.#banner, this.#place))
  }

  #showState(reason: string): void {
    const { state } = this.#keeper
    const wasConnected = this.#state.dataset['state'] === 'connected'
    this.#state.dataset['state'] = state
    setText(this.#state, state)
    const words = aboutState(state, this.#hasReplica, reason)
    setText(this.#banner, words)
    this.#turn()
    if (state === 'connected' && !wasConnected) this.#views.get(this.#view)?.refresh()
  }

  #select(name: InspectorView, focus: boolean): void {
    this.#views.get(this.#view)?.turn(false)
    this.#view = name
    const view = this.#views.get(name) ?? this.#make(name)
    this.#views.set(name, view)
    for (const [other, tab] of this.#tabs) {
      tab.setAttribute('aria-selected', String(other === name))
      tab.tabIndex = other === name ? 0 : -1
    }
    this.#place.setAttribute('aria-labelledby', name)
    this.#place.replaceChildren(view.element)
    if (focus) this.#tabs.get(name)?.focus()
    this.#turn()
  }

  #make(name: InspectorView): View {
    if (name === 'members') return new MembersView(this.#scene)
    return name === 'queues' ? new QueuesView(this.#scene) : new NodesView(this.#scene)
  }

  /**
   * Lets the selected view poll only while it is visible and there is a session. The notices view
   * needs no session.
   */
  #turn(): void {
    const hasSession = ['connected', 'suspended'].includes(this.#keeper.state) || this.#view === 'notices'
    const isOn = hasSession && this.#isSeen && !this.#host.ownerDocument.hidden
    this.#views.get(this.#view)?.turn(isOn && !this.#over.signal.aborted)
  }

  /** Moves between the tabs with the arrow keys, Home and End. */
  #key(event: KeyboardEvent): void {
    const at = NAMES.indexOf(this.#view)
    const to = { ArrowRight: at + 1, ArrowLeft: at - 1, Home: 0, End: NAMES.length - 1 }[event.key]
    const name = to === undefined ? undefined : NAMES.at(to % NAMES.length)
    if (name === undefined) return
    event.preventDefault()
    this.#select(name, true)
  }
}
