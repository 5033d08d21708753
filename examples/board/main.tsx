// A board that several people share by a link. Each board is a group, named in the page's address.
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { KeeperProvider } from 'tabkeeper/react'
import { Board } from './board.tsx'
import { chooseBoard } from './boards.tsx'

// Put the address of your signaling server here. It must store logs (`--keep`).
const signaling = [`${location.origin.replace('http', 'ws')}/signal`]
const name = chooseBoard()

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <KeeperProvider
      group={`board-${name}`}
      signaling={signaling}
      onInvitation={() => confirm('You have another board at this address. Open the one of the link instead?')}
    >
      <Board name={name} />
    </KeeperProvider>
  </StrictMode>,
)
