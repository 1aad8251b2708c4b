// Binds a server to its host. `localhost` may stand for an address of each family, and a client may try only one of them.
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'
import type { FastifyInstance } from 'fastify'
import type { Log } from '../core/log.ts'

/**
 * Returns the port, and the servers of the further addresses, which the caller must close. They pass their connections to
 * the application's server. Fastify would create independent ones, without our bounds and renewed certificates.
 */
export async function listenOnHost(
  app: FastifyInstance,
  { host, port: wanted }: { readonly host: string; readonly port: number },
  log: Log,
): Promise<{ readonly port: number; readonly others: readonly Server[] }> {
  const found = host === 'localhost' ? await lookup(host, { all: true }) : []
  const [first = host, ...further] = new Set(found.map(({ address }) => address))
  await app.listen({ host: first, port: wanted })
  const { port } = app.server.address() as AddressInfo
  const { allowHalfOpen } = app.server as { readonly allowHalfOpen?: boolean }
  const others: Server[] = []
  for (const address of further) {
    const other = createServer({ pauseOnConnect: true, noDelay: true, allowHalfOpen })
    other.on('connection', socket => app.server.emit('connection', socket))
    try {
      await once(other.listen(port, address), 'listening')
      others.push(other)
    } catch (err) {
      // Many containers list ::1, although they have no IPv6.
      const isAbsent = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'].includes((err as NodeJS.ErrnoException).code ?? '')
      log[isAbsent ? 'debug' : 'warn'](
        { err },
        `cannot also listen on ${address}, port ${port}, so some clients of localhost will not reach this node. Choose another port`,
      )
    }
  }
  return { port, others }
}
