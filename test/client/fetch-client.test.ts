// `glyn-node/client` in Node.js, against a node on loopback. test/edge/shop-page.edge.ts runs it in Chromium.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import type { Fetch, GetTicket, TicketScope } from '../../src/client/fetch/index.ts'
import type { Accepted } from '../../src/core/aggregate/outcome.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually } from '../support/eventually.ts'
import { gather } from '../support/gather.ts'
import { cappedCounter, startMemoryNode } from '../support/memory-node.ts'

// `npm test` runs the minified file of the package.
const built = process.env['PACKAGE_UNDER_TEST']
const source = '../../src/client/fetch/index.ts'
const { coversToken, createClient }: typeof import('../../src/client/fetch/index.ts') = await import(
  built === undefined ? source : pathToFileURL(join(built, 'dist/client/fetch/index.js')).href
)

const token = 'master'
const add = (by = 1) => ({ type: 'Add', data: { by } })
const node = await startMemoryNode(t)

async function serve(t: Test) {
  const server = await createControlServer({
    node,
    tcp: { host: '127.0.0.1', port: 0, token },
    log: silentLog,
  })
  t.teardown(() => server.close())
  return { url: server.url ?? '', close: server.close }
}

const { url } = await serve(t)
const client = createClient({ url, token })

/**
 * Does what the server of an application does, and records what it was asked for. `validForMs` applies only to the first ticket
 * of each scope, because a call fails if its renewed ticket expires on the way.
 */
function issuing(validForMs?: number): { readonly asked: TicketScope[]; readonly ticket: GetTicket } {
  const asked: TicketScope[] = []
  return {
    asked,
    async ticket(scope) {
      const isRenewal = asked.some(earlier => JSON.stringify(earlier) === JSON.stringify(scope))
      const options = validForMs === undefined || isRenewal ? {} : { validForMs }
      asked.push(scope)
      const { ticket } = await (scope.type === 'answer'
        ? client.createAnswerTicket(scope.query, scope.question, scope.parameters, options)
        : client.createEventsTicket(scope.aggregateType, scope.aggregateId, options))
      return ticket
    },
  }
}

t.test('it executes, loads, queries and subscribes', async t => {
  const id = 'ä/1 ?'
  const outcome = (await client.execute(cappedCounter, id, add(2), { metadata: { user: 'ann' } })) as Accepted
  t.match(outcome, { type: 'accepted', events: [{ data: { by: 2 }, metadata: { user: 'ann' } }] })
  t.match(
    node.executed.at(-1)?.options.commandId,
    /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/,
  )
  await client.execute('counter', id, add())
  t.match(await client.execute('counter', id, add(1000)), { type: 'rejected', code: 'too_much' })
  await t.rejects(client.execute('counter', id, add(), { expectedSequence: 1 }), {
    code: 'SEQUENCE_CONFLICT',
  })
  t.match(await client.loadAggregate('counter', id), { sequence: 2, state: { total: 3 } })
  t.match(await client.loadAggregate('counter', id, { at: 1 }), { state: { total: 2 } })
  await t.rejects(client.loadAggregate('counter', 'none'), { code: 'ENTITY_NOT_FOUND' })
  const sequences = (events: readonly { sequence: number }[]) => events.map(({ sequence }) => sequence)
  t.same(sequences(await client.loadEvents('counter', id, { fromSequence: 2 })), [2])
  t.same(sequences(await client.loadEvents('counter', id, { limit: 1 })), [1])
  t.same(await client.query('sum', 'all', {}, { after: 'now' }), [{ id, events: 2 }])
  await t.rejects(client.query('sum', 'all', {}, { after: '1:9999', timeoutMs: 100 }), { retryable: true })
  const filter = { aggregates: [cappedCounter], aggregateId: id }
  t.same(sequences(await gather(client.subscribe({ from: 'start', until: 'now', filter }))), [1, 2])
})

t.test('a command whose response is lost is retried with its id, and takes effect once', async t => {
  const bodies: { commandId: string; retry?: true }[] = []
  const losingFirst: Fetch = async (address, init) => {
    bodies.push(JSON.parse(String(init.body)))
    const response = await fetch(address, init)
    if (bodies.length > 1) return response
    await response.text()
    throw new TypeError('Failed to fetch')
  }
  await createClient({ url, token, fetch: losingFirst }).execute('counter', 'lost', add())
  t.same(
    bodies.map(({ commandId, retry }) => [commandId, retry]),
    [undefined, true].map(retry => [bodies[0]?.commandId, retry]),
  )
  t.match(await client.loadAggregate('counter', 'lost'), { sequence: 1 })
})

t.test('a call moves on from a node that does not answer, and has a deadline', async t => {
  const silent = 'http://127.0.0.1:1'
  const hanging: Fetch = (address, init) =>
    address.startsWith(`${silent}/`) ? new Promise(() => {}) : fetch(address, init)
  const ask = (addresses: string[], timeoutMs: number) =>
    createClient({ url: addresses, token, fetch: hanging }).query('sum', 'echo', { n: 1 }, { timeoutMs })
  const [answer] = await Promise.all([
    ask([silent, url], 8000),
    t.rejects(ask([silent], 50), { code: 'TIMEOUT' }),
  ])
  t.same(answer, { n: 1 })
})

t.test('a watch and a subscription continue on another node, and give up after reconnectMsMax', async t => {
  const first = await serve(t)
  const { ticket, asked } = issuing()
  const page = createClient({ url: [first.url, url], ticket })
  const filter = { aggregateTypes: ['counter'], aggregateId: 'moved' }
  await node.execute('counter', 'moved', add())
  const events = page.subscribe({ from: 'start', filter })[Symbol.asyncIterator]()
  t.teardown(() => events.return?.())
  t.match(await events.next(), { value: { sequence: 1 } })
  const alone = createClient({ url: first.url, token, reconnectMsMax: 0 })
  const ending = [alone.watch('sum', 'none', {}), alone.subscribe({ from: 'start', filter })].map(one =>
    one[Symbol.asyncIterator](),
  )
  for (const one of ending) await one.next()
  let outcome: Accepted | undefined
  for await (const { answer, token } of page.watch('sum', 'all', {})) {
    if (outcome === undefined) {
      await first.close()
      outcome = (await node.execute('counter', 'moved', add())) as Accepted
    } else if (coversToken(token, outcome.token)) {
      t.match(JSON.stringify(answer), '{"id":"moved","events":2}')
      break
    }
  }
  t.match(await events.next(), { value: { sequence: 2 } })
  t.equal((await page.loadEvents('counter', 'moved')).length, 2)
  t.equal(asked.length, 2, 'each ticket is reused, on both nodes')
  for (const one of ending)
    await t.rejects(gather({ [Symbol.asyncIterator]: () => one }), { retryable: true })
})

t.test('expired tickets are renewed, and the streams miss and repeat nothing', async t => {
  const { ticket, asked } = issuing(900)
  const page = createClient({ url, ticket })
  const stop = new AbortController()
  const { signal } = stop
  const sequences: number[] = []
  let answer = ''
  await node.execute('counter', 'renewed', add())
  await page.query('sum', 'echo', { n: 1 })
  const reading = Promise.all([
    (async () => {
      const filter = { aggregateTypes: ['counter'], aggregateId: 'renewed' }
      for await (const event of page.subscribe({ from: 'start', filter, signal }))
        sequences.push(event.sequence)
    })(),
    (async () => {
      for await (const update of page.watch('sum', 'all', {}, { signal }))
        answer = JSON.stringify(update.answer)
    })(),
  ])
  const count = (type: string): number => asked.slice(1).filter(scope => scope.type === type).length
  await eventually(() => count('answer') > 1 && count('events') > 1, 'both tickets were renewed')
  await node.execute('counter', 'renewed', add())
  await eventually(
    () => sequences.length > 1 && answer.includes('"renewed","events":2'),
    'both have the event',
  )
  stop.abort()
  await reading
  t.same(sequences, [1, 2])
  const both = await Promise.all([1, 2].map(() => page.query('sum', 'echo', { n: 1 })))
  t.same(both, [{ n: 1 }, { n: 1 }], 'concurrent calls with one expired ticket succeed')
})

t.test('a failing ticket function is retried, but a refusal ends the call', async t => {
  const ask = (ticket: GetTicket) => gather(createClient({ url, ticket }).watch('sum', 'echo', { n: 1 }))
  await t.rejects(
    ask(async () => null),
    { code: 'UNAUTHORIZED', message: /gave no ticket/ },
  )
  await t.rejects(
    ask(async () => ({}) as never),
    { code: 'INVALID_ARGUMENT', message: /a string or null/ },
  )
  await t.rejects(
    ask(async () => 'glyn_ticket.x'),
    { code: 'UNAUTHORIZED', message: /is not valid/ },
  )
  const other = await client.createAnswerTicket('sum', 'echo', { n: 2 })
  await t.rejects(
    ask(async () => other.ticket),
    { code: 'FORBIDDEN' },
  )
  let calls = 0
  const flaky: GetTicket = () =>
    ++calls < 3 ? Promise.reject(new Error('down')) : Promise.resolve(other.ticket)
  t.same(await createClient({ url, ticket: flaky }).query('sum', 'echo', { n: 2 }), { n: 2 })
})

t.test('mistakes get clear errors', async t => {
  const { ticket } = issuing()
  const page = createClient({ url, ticket })
  const ownServer = { code: 'FORBIDDEN', message: /through your own server/ }
  await t.rejects(page.execute('counter', 'a', add()), ownServer)
  t.throws(() => page.subscribe({ from: 'start' }), ownServer)
  t.throws(() => createClient({ url, token, ticket }), /cannot be combined with token/)
  t.throws(() => createClient({ url: [] }), /allowed: http:\/\/host:port/)
  t.throws(() => createClient({ url, tokn: token } as never), /tokn is not an option of createClient/)
  t.throws(() => client.watch('sum', 'all', {}, { afer: '1:1' } as never), /afer is not an option of watch/)
  await t.rejects(client.query('sum', 'all', {}, { afer: '1:1' } as never), /afer is not an option of query/)
  await t.rejects(client.execute('counter', 'a', add(Number.NaN)), /data.by is NaN/)
  await t.rejects(client.loadEvents('counter', '.'), /fetch cannot send the names/)
  await t.rejects(
    client.createAnswerTicket('sum', 'echo', { customer: undefined }),
    /customer .* is undefined/,
  )
  for (const [where, message] of [
    [{ customer: undefined }, /customer .* is undefined/],
    [{ customers: ['ann', undefined] }, /1 .* is undefined/],
    [{ cents: { below: Number.NaN } }, /below .* is NaN/],
    [{ cents: [{ below: Number.POSITIVE_INFINITY }] }, /below .* is Infinity/],
  ] as const)
    await t.rejects(client.createAnswerTicket('sum', 'echo', { where }), {
      code: 'INVALID_ARGUMENT',
      message,
    })
  t.ok(await client.createAnswerTicket('sum', 'echo', { where: { customer: null, cents: [0] } }))
  await t.rejects(createClient({ url }).query('sum', 'all', {}), { code: 'UNAUTHORIZED' })
  const login = createClient({ url, fetch: async () => new Response('<html>Sign in') })
  await t.rejects(gather(login.watch('sum', 'all', {}, { timeoutMs: 1 })), /a response that is not JSON/)
})
