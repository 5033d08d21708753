// Lays out one board.
import { useEffect, useState } from 'react'
import { useKeeperState, useValue } from 'tabkeeper/react'
import { offerReload, reloadOnPastedLink } from '../common/reload.ts'
import { Boards, RemoveBoard, useRemembered } from './boards.tsx'
import { Columns } from './cards.tsx'
import { Editor } from './editor.tsx'
import { Invite } from './invite.tsx'
import { People, THIS_TAB, useMe, usePresence } from './people.tsx'
import { explain } from './problems.ts'
import { Report } from './report.tsx'

export function Board({ name }: { readonly name: string }) {
  const { keeper, state, notice, error } = useKeeperState()
  useEffect(() => offerReload(error ?? notice), [error, notice])
  useEffect(() => (error || state === 'closed' ? reloadOnPastedLink() : undefined), [error, state])
  const isOutdated = notice?.code === 'UpdateNeeded'
  const [title, setTitle, titleStatus] = useValue('/title', '')
  const [me, rename] = useMe()
  // The card whose editor is open, and whether this page has its lock.
  const [opened, setOpened] = useState<string | null>(null)
  const [closed, setClosed] = useState<string | null>(null)
  const [hasLock, setHasLock] = useState(false)
  const tabs = usePresence(me, hasLock ? opened : null)
  // Without a connection, the list still has what this tab announced before.
  const editorOf = (card: string) => tabs.find(({ tab, editing }) => editing === card && tab !== THIS_TAB)
  const shownTitle = title.trim() || 'Untitled board'
  useEffect(() => {
    document.title = shownTitle
  }, [shownTitle])
  useRemembered(name, keeper === null || titleStatus.isPending ? null : shownTitle, error)
  useEffect(() => {
    window.onbeforeunload = titleStatus.isSaving && state !== 'connected' ? (event) => event.preventDefault() : null
  }, [titleStatus.isSaving, state])
  const waiting = keeper ? 'Not connected. New cards are sent when the connection is back.' : 'Connecting…'

  return (
    <>
      <Boards current={name} />
      <main>
        <header>
          <h1 aria-label={shownTitle}>
            <input
              aria-label="Title of the board"
              placeholder="Untitled board"
              maxLength={60}
              disabled={keeper === null}
              value={title}
              onChange={({ target }) => setTitle(target.value)}
            />
          </h1>
          <p role="status">{error === null && !isOutdated && state !== 'connected' && explain(notice, waiting)}</p>
          {keeper && !isOutdated && <Invite keeper={keeper} />}
        </header>
        <p role="alert">
          {error
            ? explain(error, 'The board could not be opened. Reload this page to try again.')
            : titleStatus.error && `The title may not have been saved. ${explain(titleStatus.error)}`}
        </p>
        {keeper && !isOutdated && (
          <div className="layout">
            <Columns keeper={keeper} editorOf={editorOf} closed={opened === null ? closed : null} open={setOpened} />
            <aside>
              <People me={me} rename={rename} tabs={tabs} />
              <Report keeper={keeper} me={me} />
              <RemoveBoard keeper={keeper} name={name} />
            </aside>
          </div>
        )}
        {keeper && opened !== null && (
          <Editor
            key={opened}
            keeper={keeper}
            id={opened}
            me={me}
            other={editorOf(opened)}
            onLock={setHasLock}
            close={() => {
              setClosed(opened)
              setOpened(null)
            }}
          />
        )}
      </main>
    </>
  )
}
