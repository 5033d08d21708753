// Lays out one board.
import { useEffect, useState } from 'react'
import { useKeeperState, useValue } from 'tabkeeper/react'
import { offerReload } from '../common/reload.ts'
import { Boards } from './boards.tsx'
import { Columns } from './cards.tsx'
import { Editor } from './editor.tsx'
import { Invite } from './invite.tsx'
import { People, useMe, usePresence } from './people.tsx'
import { Report } from './report.tsx'

export function Board({ name }: { readonly name: string }) {
  const { keeper, state, notice, error } = useKeeperState()
  useEffect(() => offerReload(error ?? notice), [error, notice])
  const isOutdated = notice?.code === 'UpdateNeeded'
  const [title, setTitle, titleStatus] = useValue('/title', '')
  const [me, rename] = useMe()
  // The card whose editor is open, and whether this page has its lock.
  const [opened, setOpened] = useState<string | null>(null)
  const [hasLock, setHasLock] = useState(false)
  const tabs = usePresence({ ...me, editing: hasLock ? opened : null })
  const editorOf = (card: string) => tabs.find(({ editing }) => editing === card)
  const shownTitle = title.trim() || 'Untitled board'
  useEffect(() => {
    document.title = shownTitle
  }, [shownTitle])

  return (
    <>
      <Boards current={name} title={keeper === null || titleStatus.isPending ? null : shownTitle} />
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
          <p role="status">
            {error === null && !isOutdated && state !== 'connected' && (notice?.message ?? 'Connecting…')}
          </p>
          {keeper && !isOutdated && <Invite keeper={keeper} />}
        </header>
        <p role="alert">{(error ?? titleStatus.error)?.message}</p>
        {keeper && !isOutdated && (
          <div className="layout">
            <Columns keeper={keeper} editorOf={editorOf} open={setOpened} />
            <aside>
              <People me={me} rename={rename} tabs={tabs} />
              <Report keeper={keeper} me={me} />
            </aside>
          </div>
        )}
        {keeper && opened !== null && (
          <Editor
            key={opened}
            keeper={keeper}
            id={opened}
            other={editorOf(opened)}
            onLock={setHasLock}
            close={() => setOpened(null)}
          />
        )}
      </main>
    </>
  )
}
