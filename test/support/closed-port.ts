// An address for tests of a client that finds no server.
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'

/** Opens a loopback port, closes it again, and returns its number. */
export async function closedPort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}
