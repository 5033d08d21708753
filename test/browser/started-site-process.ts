// The server of started-site.ts. Its arguments are the built folder and a port.
import type { AddressInfo } from 'node:net'
import { preview } from 'vite'
import { demoBackend } from '../../scripts/demo-backend.ts'

const [outDir = '', port] = process.argv.slice(2)
process.once('disconnect', () => process.exit())
const { httpServer } = await preview({
  configFile: false,
  plugins: demoBackend,
  build: { outDir },
  preview: { host: '127.0.0.1', port: Number(port) },
})
process.send?.((httpServer.address() as AddressInfo).port)
