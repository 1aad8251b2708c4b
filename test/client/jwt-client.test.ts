// `glyn-node/client` with a JWT, in Node.js. test/edge/portal-page.edge.ts runs it in Chromium.
import t, { type Test } from 'tap'
import {
  coversToken,
  createClient,
  type Fetch,
  type FetchClient,
  type FetchWatchOptions,
} from '../../src/client/fetch/index.ts'
import type { Accepted } from '../../src/core/aggregate/outcome.ts'
import { eventually } from '../support/eventually.ts'
import { add, reading, startUsersNode } from './users-node.ts'

const { node, url, signIn, serve, clientOf } = await startUsersNode(t)

function watching(t: Test, client: FetchClient, org: string, id: string, options: FetchWatchOptions = {}) {
  const reader = reading(t, signal => client.watch('totals', 'of', { org, id }, { ...options, signal }))
  return Object.assign(reader, {
    untilAnswer: (total: number) => reader.until(({ answer }) => answer === total),
  })
}

t.test('watches share one request, which any node may serve, and no answer is sent twice', async t => {
  // Like a load balancer, it sends each request to the other server.
  const urls = [url, (await serve(t)).url]
  let received = ''
  const balancing: Fetch = async (address, init) => {
    const response = await fetch(address.replace(url, urls.reverse()[0] ?? ''), init)
    const transform = (bytes: Uint8Array, next: TransformStreamDefaultController): void => {
      received += Buffer.from(bytes).toString()
      next.enqueue(bytes)
    }
    return new Response(response.body?.pipeThrough(new TransformStream({ transform })), response)
  }
  const { client, requests } = await clientOf('ann', 'many', { fetch: balancing })
  const watches = Array.from({ length: 20 }, (_, index) => watching(t, client, 'many', String(index)))
  for (const watch of watches) await watch.untilAnswer(0)
  t.same(
    requests.map(({ path }) => path),
    ['/v1/watches'],
  )

  await watching(t, client, 'many', 'late').untilAnswer(0)
  await node.execute('counter', 'many/7', add(2))
  await watches[7]?.untilAnswer(2)
  t.equal(received.match(/"answer":/g)?.length, 22)
  watches[0]?.stop()
  await eventually(() => requests.length === 3, 'the request is replaced')
  t.equal(JSON.parse(String(requests[2]?.init.body)).watches.length, 20)
})

t.test('each watch is authorised and fails separately', async t => {
  const { client } = await clientOf('bob', 'mixed')
  await node.execute('counter', 'mixed/broken', add(13))
  const [good, foreign, broken] = [
    watching(t, client, 'mixed', 'good'),
    watching(t, client, 'other', 'good'),
    watching(t, client, 'mixed', 'broken'),
  ]
  const malformed = watching(t, client, 'mixed', 'good', { after: 'nonsense' })
  for (const watch of [foreign, broken, malformed]) await watch.untilFailed()
  t.match(
    [foreign.error, broken.error, malformed.error],
    [{ code: 'FORBIDDEN' }, { code: 'QUERY_FAILED' }, { code: 'INVALID_ARGUMENT' }],
  )
  t.notMatch(String(broken.error), 'secret')

  await node.execute('counter', 'mixed/good', add())
  await good.untilAnswer(1)
  t.equal(good.error, undefined)
})

t.test("an unchanged answer gets a newer token only after the client's own command", async t => {
  const { client } = await clientOf('cyd', 'own')
  const [quiet, busy] = [watching(t, client, 'own', 'quiet'), watching(t, client, 'own', 'busy')]
  await quiet.untilAnswer(0)
  await node.execute('counter', 'own/busy', add())
  await busy.untilAnswer(1)
  t.equal(quiet.items.length, 1)
  const { token } = (await client.execute('counter', 'own/busy', add())) as Accepted
  await quiet.until(update => coversToken(update.token, token))
  t.match(quiet.items.at(-1), { answer: 0, isChanged: false })
})

t.test('watches report a lost connection, and continue on another node', async t => {
  const first = await serve(t)
  const { client } = await clientOf('dee', 'moving', { url: [first.url, url] })
  const states: boolean[] = []
  const watch = watching(t, client, 'moving', 'a', { onStale: isStale => states.push(isStale) })
  await watch.untilAnswer(0)
  await first.close()
  await node.execute('counter', 'moving/a', add())
  await watch.untilAnswer(1)
  await eventually(() => states.at(-1) === false, 'the watch is current')
  t.same(states.slice(0, 2), [true, false])
})

t.test('a command is retried with a renewed JWT of its user, and never as another user', async t => {
  const sendLosingResponse = async (id: string, next: string | null) => {
    const { client, signedIn, requests } = await clientOf('eve', 'retry', {
      async fetch(address, init) {
        const response = await fetch(address, init)
        if (requests.length > 1) return response
        await response.text()
        signedIn.jwt = next
        throw new TypeError('the connection was lost')
      },
    })
    return await client.execute('counter', id, add(), { commandId: id })
  }
  const renewed = await signIn({ sub: 'eve', org: 'retry' }, { validForMs: 600_000 })
  t.match(await sendLosingResponse('retry/same', renewed), { replayed: true, sequence: 1 })
  for (const [id, next] of [
    ['retry/other', await signIn({ sub: 'fay', org: 'retry' })],
    ['retry/none', null],
    ['retry/forbidden', await signIn({ sub: 'eve', org: 'other' })],
  ] as const) {
    await t.rejects(sendLosingResponse(id, next), { code: 'OUTCOME_UNKNOWN', details: { commandId: id } })
    t.match(await node.loadAggregate('counter', id), { sequence: 1 })
  }
})

t.test('a command that is waiting for its JWT is not sent as the next user', async t => {
  const [first, next] = [await signIn({ sub: 'ian', org: 'wait' }), await signIn({ sub: 'joe', org: 'wait' })]
  const renewal = Promise.withResolvers<string>()
  const resetting = createClient({ url, jwt: () => renewal.promise })
  const sending = resetting.execute('counter', 'wait/a', add())
  resetting.resetUser()
  renewal.resolve(next)
  await t.rejects(sending, { message: /user has changed/ })

  // Without `resetUser`, the second attempt notices the change.
  const results = [() => first, () => Promise.reject(new Error('the provider is down'))]
  const retrying = createClient({ url, jwt: () => results.shift()?.() ?? next })
  await retrying.query('totals', 'of', { org: 'wait', id: 'a' })
  await t.rejects(retrying.execute('counter', 'wait/a', add()), { message: /user has changed/ })
  t.match(await node.loadAggregate('counter', 'wait/a'), { sequence: 0 })
})

t.test('a change of user ends the watches of the previous user', async t => {
  const { client, signedIn } = await clientOf('gus', 'shared')
  let changes = 0
  client.onUserChange(() => {
    changes += 1
  })
  const first = watching(t, client, 'shared', 'a')
  await first.untilAnswer(0)

  // The client notices it at the request for the next watch.
  signedIn.jwt = await signIn({ sub: 'hal', org: 'shared' })
  const second = watching(t, client, 'shared', 'b')
  await Promise.all([first.untilFailed(), second.untilAnswer(0)])
  t.match(first.error, { code: 'UNAUTHORIZED', message: /user has changed/ })
  t.equal(changes, 1)

  signedIn.jwt = null
  client.resetUser()
  t.equal(changes, 2)
  await second.untilFailed()
  await t.rejects(client.execute('counter', 'shared/a', add()), { code: 'UNAUTHORIZED', message: /no user/ })
})

t.test('a change of user ends the subscriptions of the previous user', async t => {
  const { client, signedIn } = await clientOf('kim', 'follow')
  const filter = { aggregateTypes: ['counter'], aggregateId: 'follow/a' }
  const follow = () => reading(t, signal => client.subscribe({ from: 'start', filter, signal }))
  const untilEvent = (reader, count: number) => reader.until(({ sequence }) => sequence === count)
  const first = follow()
  await node.execute('counter', 'follow/a', add())
  await untilEvent(first, 1)
  client.resetUser()
  await node.execute('counter', 'follow/a', add())
  await untilEvent(first, 2)

  // The request of the second subscription reveals the change.
  signedIn.jwt = await signIn({ sub: 'lee', org: 'follow' })
  const second = follow()
  await Promise.all([first.untilFailed(), untilEvent(second, 2)])
  t.match(first.error, { code: 'UNAUTHORIZED', message: /user has changed/ })

  signedIn.jwt = null
  client.resetUser()
  await node.execute('counter', 'follow/a', add())
  await second.untilFailed()
  t.match(second.error, { code: 'UNAUTHORIZED', message: /no user/ })
  t.same(
    [first.items.length, second.items.length],
    [2, 2],
    'no event is repeated, or arrives after the change',
  )
})

t.test('mistakes are explained', async t => {
  t.throws(() => createClient({ url, jwt: 'a.b.c' as never }), { message: /jwt must be a function/ })
  t.throws(() => createClient({ url, token: 'master', jwt: () => null }), { message: /cannot be combined/ })
  t.throws(() => createClient({ url }).resetUser(), { message: /needs a client with the option jwt/ })
  const ask = (jwt: unknown) => createClient({ url, jwt: () => jwt as string }).query('totals', 'of', {})
  await t.rejects(ask('opaque'), { code: 'INVALID_ARGUMENT', message: /not a JWT/ })
  await t.rejects(ask(undefined), { code: 'UNAUTHORIZED', message: /Only --web serves visitors/ })
  await t.rejects(ask({ token: 'a.b.c' }), { code: 'INVALID_ARGUMENT', message: /string or null/ })

  const response = await fetch(`${url}/v1/watches`, {
    method: 'POST',
    headers: { authorization: 'Bearer master', 'content-type': 'application/json' },
    body: JSON.stringify({ watches: [{ name: 'totals' }] }),
  })
  t.match(await response.json(), {
    error: { code: 'INVALID_ARGUMENT', message: /^watches\.0\.question is not valid/ },
  })
})
