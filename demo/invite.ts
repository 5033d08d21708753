import { byId, h, onPress } from './dom.ts'
import { settingOf, signalServer } from './open-keeper.ts'
import type { MemberSession } from './own-member.ts'
import { QUEUE } from './tiles.ts'

/** Milliseconds for which a guest's link works. */
const GUEST_LINK_LASTS = 60 * 60 * 1000
/** Milliseconds within which the signaling server must answer. */
const ANSWER_WITHIN = 10_000
const LOOPBACK = /^(localhost|127\.|\[::1\])/

const TERMS = {
  member: 'The device joins as a member: it paints, and has a copy of all data.',
  guest:
    'A guest only paints. It receives the photo that is being painted, but no other data. The link works for an hour.',
}

/** The dialog with the link by which another browser or device joins. */
export class InvitePanel {
  readonly #dialog = byId('invite-dialog', HTMLDialogElement)
  readonly #link = byId('invite-link', HTMLInputElement)
  readonly #code = byId('invite-code', HTMLElement)
  readonly #help = byId('invite-help', HTMLElement)
  readonly #copy = byId('invite-copy', HTMLButtonElement)

  constructor() {
    this.#link.addEventListener('focus', () => this.#link.select())
    onPress(
      this.#copy,
      async () => {
        await navigator.clipboard.writeText(this.#link.value)
        this.#copy.textContent = 'Copied'
      },
      () => this.#link.focus(),
    )
    // A click outside the dialog has the dialog itself as its target, because it hits the backdrop.
    this.#dialog.addEventListener('click', ({ target }) => {
      if (target === this.#dialog) this.close()
    })
  }

  /**
   * Shows the link for a member or for a guest. Rejects as `keeper.invitation` does, and if the
   * signaling server does not answer.
   */
  async open({ keeper }: MemberSession, role: 'member' | 'guest'): Promise<void> {
    if (signalServer !== null && !(await answers(signalServer)))
      throw new Error(
        `The signaling server ${new URL(signalServer).host} is down or refuses this page, so a link would not work.`,
      )
    const page = pageForOthers()
    const reachable = signalServer !== null
    if (role === 'guest') page.searchParams.set('guest', '')
    // The server's address is in this page's settings or URL, so a token in it is public already.
    const options = { page, includeToken: true }
    const invite = (): Promise<string> =>
      role === 'guest'
        ? keeper.invitation({ ...options, role: 'guest', queue: QUEUE, tasks: ['paint'], expires: GUEST_LINK_LASTS })
        : keeper.invitation(options)
    this.#copy.textContent = 'Copy the link'
    this.#link.value = reachable ? await invite() : location.href
    byId('invite-title', HTMLElement).textContent = role === 'guest' ? 'Invite a guest' : 'Invite another device'
    byId('invite-terms', HTMLElement).textContent = reachable ? TERMS[role] : ''
    this.#help.replaceChildren(...helpFor(page))
    // Another device cannot reach this computer by a loopback name, so there is no code to scan.
    this.#code.hidden = !reachable || LOOPBACK.test(page.hostname)
    this.#dialog.showModal()
    if (this.#code.hidden) return
    const { renderSVG } = await import('uqr')
    this.#code.innerHTML = renderSVG(this.#link.value, { border: 3 })
  }

  /** Also called when the invited page has joined. */
  close(): void {
    this.#dialog.close()
  }
}

/** Pings a signaling server, because a keeper does not report whether it is connected to one. */
function answers(server: string): Promise<boolean> {
  const address = new URL(server)
  // A server on Cloudflare demands the hash of an ensemble's name. Any will do for a ping.
  address.searchParams.set('route', '0'.repeat(32))
  const socket = new WebSocket(address)
  return new Promise<boolean>((resolve) => {
    socket.onopen = () => socket.send(JSON.stringify({ type: 'ping' }))
    socket.onmessage = () => resolve(true)
    socket.onclose = () => resolve(false)
    setTimeout(resolve, ANSWER_WITHIN, false)
  }).finally(() => socket.close())
}

/** The URL of this page, with the address by which other devices reach this computer. */
function pageForOthers(): URL {
  const page = new URL(location.href)
  const host = settingOf('host')
  if (host !== null && LOOPBACK.test(page.hostname)) page.hostname = host
  for (const name of [...page.searchParams.keys()]) if (name !== 'signal') page.searchParams.delete(name)
  return page
}

function helpFor(page: URL): readonly (string | Node)[] {
  if (signalServer === null)
    return [
      'This page has no signaling server, so only tabs of this browser can join: open the address in another tab.',
    ]
  if (LOOPBACK.test(page.hostname))
    return [
      'Open the link in another browser on this computer, or in a private window. For a phone, restart the server with ',
      h('code', {}, 'npm start -- --https'),
    ]
  if (settingOf('host') !== null)
    return [
      'Scan the code with a phone in the same network, or open the link in any browser. The certificate is self-signed, so accept the warning.',
    ]
  return ['Scan the code with a phone, or open the link in any browser. Whoever has the link can join.']
}
