// A node with signed-in users on loopback, for the tests of clients with a JWT.
import type { Test } from 'tap'
import { z } from 'zod'
import { createClient, type Fetch, type FetchClientOptions } from '../../src/client/fetch/index.ts'
import { silentLog } from '../../src/core/log.ts'
import { defineUsers } from '../../src/features/users/define-users.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { withTestProvider } from '../../src/testing/given-user.ts'
import { eventually } from '../support/eventually.ts'
import { startMemoryNode } from '../support/memory-node.ts'

export const add = (by = 1) => ({ type: 'Add', data: { by } })
export const watchesMax = 30

/** `of` answers with the total of the counter `<org>/<id>`, and fails while that total is 13. */
const totals = defineQuery({
  name: 'totals',
  init: db => void db.exec('create table if not exists totals (id text primary key, total integer not null)'),
  handle(id, events, { db }) {
    const upsert = 'insert into totals values (?, ?) on conflict do update set total = total + excluded.total'
    for (const { data } of events) db.prepare(upsert).run(id, (data as { by: number }).by)
  },
  answer: {
    of(db, { org, id }) {
      const total = db.prepare('select total from totals where id = ?').pluck().get(`${org}/${id}`) ?? 0
      if (total === 13) throw new Error('a secret of the server')
      return total
    },
  },
})

const rules = defineUsers({
  jwt: { issuer: 'https://login.example.org', audience: 'counters' },
  claims: z.object({ org: z.string() }),
  may: ({ org }, allow) => [
    allow.query('totals', 'of', { org }),
    allow.execute('counter', { within: org }, ['Add']),
    allow.events('counter', { within: org }),
  ],
  limits: { watches: watchesMax, requestsPerSecond: 1000 },
})

export async function startUsersNode(t: Test, limits = rules.limits) {
  const { users, signIn } = withTestProvider({ ...rules, limits })
  const node = await startMemoryNode(t, { users, queries: [totals] })

  async function serve(t: Test, port = 0) {
    const tcp = { host: '127.0.0.1', port, token: 'master' }
    const server = await createControlServer({ node, tcp, users: 'production', log: silentLog })
    t.teardown(() => server.close())
    return { url: server.url ?? '', close: server.close }
  }
  const { url } = await serve(t)

  /** Returns a client for a user of the organisation, and the requests that it makes. */
  async function clientOf(sub: string, org: string, options: Partial<FetchClientOptions> = {}) {
    const signedIn: { jwt: string | null } = { jwt: await signIn({ sub, org }) }
    const requests: { readonly path: string; readonly init: RequestInit }[] = []
    const recording: Fetch = (address, init) => {
      requests.push({ path: new URL(address).pathname, init })
      return (options.fetch ?? fetch)(address, init)
    }
    const client = createClient({ url, jwt: () => signedIn.jwt, ...options, fetch: recording })
    return { client, signedIn, requests }
  }
  return { node, url, signIn, serve, clientOf }
}

/** Reads a stream in the background until the test ends. */
export function reading<Item>(t: Test, open: (signal: AbortSignal) => AsyncIterable<Item>) {
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  const reader = {
    items: [] as Item[],
    error: undefined as unknown,
    stop: () => stop.abort(),
    until: (isReached: (last: Item) => boolean) =>
      eventually(
        () => reader.items.slice(-1).some(isReached),
        () => JSON.stringify([reader.items, String(reader.error)]),
      ),
    untilFailed: () => eventually(() => reader.error !== undefined, 'the stream fails'),
  }
  const read = async (): Promise<void> => {
    for await (const item of open(stop.signal)) reader.items.push(item)
  }
  read().catch((error: unknown) => {
    reader.error = error
  })
  return reader
}
