// Creates the board's link. Copying takes a second click, because the first `invitation` waits for
// the signaling server, and a browser allows the clipboard only shortly after a click.
import { useState } from 'react'
import type { Keeper } from 'tabkeeper'
import { useAction } from './use-action.ts'

export function Invite({ keeper }: { readonly keeper: Keeper }) {
  const { run, isRunning, error } = useAction()
  const [link, setLink] = useState<string | null>(null)
  const [isCopied, setCopied] = useState(false)
  async function toggle() {
    setCopied(false)
    // The page's address has the board's name, which the invited page must open.
    setLink(link === null ? await keeper.invitation({ page: location.href }) : null)
  }
  const copy = (text: string) => navigator.clipboard.writeText(text).then(() => setCopied(true))

  return (
    <>
      <button
        type="button"
        className={link ? '' : 'primary'}
        disabled={isRunning}
        onClick={() => run('The link was not created.', toggle)}
      >
        {link ? 'Hide the link' : 'Invite'}
      </button>
      {link && (
        <div className="panel invite">
          <label>
            Anyone with this link can read and change this board. The page's address is not enough
            <input readOnly value={link} onFocus={({ target }) => target.select()} />
          </label>
          <button type="button" className="primary" onClick={() => run('The link was not copied.', () => copy(link))}>
            {isCopied ? 'Copied' : 'Copy the link'}
          </button>
        </div>
      )}
      <p role="alert">{error}</p>
    </>
  )
}
