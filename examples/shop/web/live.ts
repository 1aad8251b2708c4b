// What the page needs to watch the nodes directly: the client, the addresses of the nodes, and restricted tickets.
import { readFile } from 'node:fs/promises'
import { createClient, type Ticket } from 'glyn-node/client'
import { z } from 'glyn-node/zod'
import seats from '../config/queries/seats.ts'
import tickets from '../config/queries/tickets.ts'

/** The nodes must list the shop's origin in `--http-ticket-origin`. */
export interface LiveOptions {
  /** The HTTP addresses of the nodes. */
  readonly urls: readonly string[]
  /** An access token with the permissions `query seats map` and `query tickets ofCustomer`. The page never gets it. */
  readonly token?: string
}

/** The page may ask only for these scopes. */
const allowedScope = z.discriminatedUnion('query', [
  z.object({ query: z.literal('seats'), parameters: z.object({ show: z.string() }) }),
  z.object({ query: z.literal('tickets') }),
])

export const readClient = (): Promise<string> =>
  readFile(new URL(import.meta.resolve('glyn-node/client')), 'utf8')

export function createTicketIssuer({
  urls,
  token,
}: LiveOptions): (customer: string, scope: unknown) => Promise<Ticket> {
  const client = createClient({ url: urls, token })
  return (customer, scope) => {
    const wanted = allowedScope.parse(scope)
    // Anyone may see a seat map. The tickets are always those of the signed-in customer, whatever the page asked for.
    return wanted.query === 'seats'
      ? client.createAnswerTicket(seats, 'map', wanted.parameters)
      : client.createAnswerTicket(tickets, 'ofCustomer', { customer })
  }
}
