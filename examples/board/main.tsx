// A board that several people share by a link. Each board is a group, named in the page's address.
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { KeeperProvider } from 'tabkeeper/react'
import { Board } from './board.tsx'
import { chooseBoard, UnknownBoard } from './boards.tsx'

// Put the address of your signaling server here. It must store logs (`--keep`).
const signaling = [`${location.origin.replace('http', 'ws')}/signal`]
const name = chooseBoard()
const REPLACE =
  'This browser has another board at this address. It leaves your menu, with its cards, if you open the board of the link. Continue?'

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    {name === null ? (
      <UnknownBoard />
    ) : (
      <KeeperProvider group={`board-${name}`} signaling={signaling} onInvitation={() => confirm(REPLACE)}>
        <Board name={name} />
      </KeeperProvider>
    )}
  </StrictMode>,
)
