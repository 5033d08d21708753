import { connect } from 'node:net'

/**
 * Requests a WebSocket, and never closes the connection. Resolves with the answer when the server
 * has released the connection.
 */
export const refusedForGood = (port: number, path: string): Promise<string> =>
  new Promise((resolve) => {
    let answer = ''
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    socket.write(`GET ${path} HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n`)
    socket.on('data', (chunk) => {
      answer += chunk
    })
    // Writing fails once the server has closed the connection completely. While it has closed only
    // its own side, writing still succeeds.
    const writing = setInterval(() => answer !== '' && socket.write('x'), 50)
    socket.on('error', () => undefined)
    socket.on('close', () => {
      clearInterval(writing)
      resolve(answer)
    })
  })
