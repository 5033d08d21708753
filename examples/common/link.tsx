// Shows an invitation, or why it cannot work from another device.
import { memo } from 'react'
import { renderSVG } from 'uqr'
import { Action } from './action.tsx'

export interface Offer {
  readonly link: string
  readonly text: string
  readonly warning: string | null
}

const isLoopback = (url: string) => /^((.+\.)?localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname)

/** Returns why another device cannot join this page through the signaling server, or null. */
export async function linkWarning(signaling: string): Promise<string | null> {
  if (!(await answers(signaling)))
    return 'This link does not work at the moment, because the server that connects your devices does not answer.'
  if (isLoopback(location.href) || isLoopback(signaling))
    return 'This link works only on this computer. For another device, first open this page at an https address that both can reach.'
  return null
}

function answers(url: string): Promise<boolean> {
  const socket = new WebSocket(url)
  return new Promise<boolean>((resolve) => {
    socket.onopen = () => resolve(true)
    socket.onclose = () => resolve(false)
    setTimeout(resolve, 10_000, false)
  }).finally(() => socket.close())
}

/** The link may appear below the fold, where the user would not notice it. */
const reveal = (element: HTMLElement | null): void => element?.scrollIntoView({ block: 'nearest' })

export const Link = memo(({ link, text, warning }: Offer) => (
  <div className="stack" key={link} ref={reveal}>
    <label>
      {text}
      <input id="link" readOnly value={link} onFocus={({ target }) => target.select()} />
    </label>
    {warning ? (
      <p role="alert">{warning}</p>
    ) : (
      <img
        width="280"
        height="280"
        alt="The link as a QR code"
        src={`data:image/svg+xml,${encodeURIComponent(renderSVG(link, { border: 3 }))}`}
      />
    )}
    <Action run={() => navigator.clipboard.writeText(link)}>Copy the link</Action>
  </div>
))
