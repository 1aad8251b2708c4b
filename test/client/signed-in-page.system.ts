// What a page with a JWT relies on over time: renewals, and the state behind the hooks of `glyn-node/react`.
import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import t, { type Test } from 'tap'
import { createClient, type FetchClient } from '../../src/client/fetch/index.ts'
import { answerStoreOf, keyOf, loading } from '../../src/client/react/answer-store.ts'
import { createCommandStore, idle } from '../../src/client/react/command-store.ts'
import { useAnswer, useCommand } from '../../src/client/react/index.ts'
import { readServerSentEvents } from '../../src/client/server-sent-events.ts'
import { eventually } from '../support/eventually.ts'
import { add, reading, startUsersNode, watchesMax } from './users-node.ts'

t.setTimeout(300_000)
const { node, url, signIn, clientOf } = await startUsersNode(t)

/** Subscribes as a mounted `useAnswer` does. */
function mount(t: Test, client: FetchClient, org: string, id: string) {
  const store = answerStoreOf(client)
  const key = keyOf('totals', 'of', { org, id })
  const unmount = store.subscribe(key, () => {})
  t.teardown(unmount)
  const state = () => store.stateOf(key)
  const until = (isReached: (current: ReturnType<typeof state>) => boolean) =>
    eventually(
      () => isReached(state()),
      () => JSON.stringify(state()),
    )
  return { state, until, unmount }
}

t.test('watches and subscriptions continue with a new JWT when theirs expires', async t => {
  const jwt = await signIn({ sub: 'ann', org: 'expiry' }, { validForMs: 2000 })
  const renewed = await signIn({ sub: 'ann', org: 'expiry' })
  /** Each client has its own JWT, so that each must ask for the renewal itself. */
  function renewing(first: string) {
    const user = { jwt: first }
    const client = createClient({
      url,
      jwt({ renew }) {
        if (renew) user.jwt = renewed
        return user.jwt
      },
    })
    return { client, isRenewed: () => user.jwt === renewed }
  }
  const [watcher, follower] = [renewing(jwt), renewing(jwt)]
  const stale: boolean[] = []
  const parameters = { org: 'expiry', id: 'a' }
  const watch = reading(t, signal =>
    watcher.client.watch('totals', 'of', parameters, { signal, onStale: state => stale.push(state) }),
  )
  const filter = { aggregateTypes: ['counter'], aggregateId: 'expiry/a' }
  const events = reading(t, signal => follower.client.subscribe({ from: 'start', filter, signal }))
  await node.execute('counter', 'expiry/a', add())
  await eventually(() => watcher.isRenewed() && follower.isRenewed(), 'both clients renew the JWT')
  await node.execute('counter', 'expiry/a', add())
  await Promise.all([
    watch.until(({ answer }) => answer === 2),
    events.until(({ sequence }) => sequence === 2),
  ])
  t.equal(events.items.length, 2)
  t.same(stale, [])

  t.match(await renewing(jwt).client.execute('counter', 'expiry/a', add()), { sequence: 3 })
  await t.rejects(createClient({ url, jwt: () => jwt }).query('totals', 'of', parameters), {
    code: 'UNAUTHORIZED',
  })
})

t.test(
  'the limit on watches fails only those beyond it, and lets a request replace its predecessor',
  async t => {
    const authorization = `Bearer ${await signIn({ sub: 'ida', org: 'limit' })}`
    async function open(count: number) {
      const watches = Array.from({ length: count }, (_, id) => ({
        name: 'totals',
        question: 'of',
        parameters: JSON.stringify({ org: 'limit', id }),
      }))
      const stop = new AbortController()
      t.teardown(() => stop.abort())
      const headers = { authorization, 'content-type': 'application/json' }
      const { body } = await fetch(`${url}/v1/watches`, {
        method: 'POST',
        headers,
        body: JSON.stringify({ watches }),
        signal: stop.signal,
      })
      const { items } = reading(t, () => readServerSentEvents(body as AsyncIterable<Uint8Array>))
      async function errors(): Promise<string[]> {
        await eventually(() => items.length === count, 'each watch has a message')
        return items.flatMap(({ data }) => JSON.parse(data).error?.code ?? [])
      }
      return { errors, close: () => stop.abort() }
    }
    const first = await open(watchesMax + 1)
    t.same(await first.errors(), ['OVERLOADED'])
    const second = await open(watchesMax)
    first.close()
    t.same(await second.errors(), [])
  },
)

t.test("a long list of watches counts as several of the user's requests", async t => {
  const limited = await startUsersNode(t, { requestsPerSecond: 1, burst: 40, watches: 400 })
  const authorization = `Bearer ${await limited.signIn({ sub: 'jan', org: 'rate' })}`
  const watches = Array.from({ length: 400 }, () => ({
    name: 'totals',
    question: 'of',
    parameters: '{"org":"rate"}',
  }))
  const statuses: number[] = []
  for (let count = 0; count < 2; count += 1) {
    const headers = { authorization, 'content-type': 'application/json' }
    const response = await fetch(`${limited.url}/v1/watches`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ watches }),
    })
    statuses.push(response.status)
    await response.body?.cancel()
  }
  t.same(statuses, [200, 429])
})

t.test('identical questions share a watch, which survives the double mount of strict mode', async t => {
  const { client, requests } = await clientOf('bob', 'strict')
  mount(t, client, 'strict', 'a').unmount()
  const [first, second] = [mount(t, client, 'strict', 'a'), mount(t, client, 'strict', 'a')]
  await first.until(({ answer }) => answer === 0)
  t.match(
    requests.map(({ init }) => JSON.parse(String(init.body)).watches.length),
    [1],
  )
  first.unmount()
  await node.execute('counter', 'strict/a', add())
  await second.until(({ answer }) => answer === 1)
  second.unmount()
  await eventually(() => second.state() === loading, 'the last component has released the answer')
})

t.test('a failing answer stays as stale, and is retried until it works', async t => {
  const { client } = await clientOf('cyd', 'failing')
  const shown = mount(t, client, 'failing', 'a')
  await shown.until(({ answer }) => answer === 0)
  await node.execute('counter', 'failing/a', add(13))
  await shown.until(({ error }) => error !== undefined)
  t.match(shown.state(), { answer: 0, isStale: true, error: { code: 'QUERY_FAILED' } })
  await node.execute('counter', 'failing/a', add())
  await shown.until(({ answer }) => answer === 14)
  t.strictSame(shown.state(), { answer: 14, isStale: false, error: undefined })

  const tooLong = mount(t, client, 'failing', 'x'.repeat(5000))
  await tooLong.until(({ error }) => error !== undefined)
  t.match(tooLong.state(), { error: { code: 'INVALID_ARGUMENT' } })
})

t.test('an answer disappears when its user loses the permission, or another user signs in', async t => {
  const { client, signedIn } = await clientOf('dee', 'first')
  const shown = mount(t, client, 'first', 'a')
  const commands = createCommandStore(client, 'counter', 'first/a')
  t.teardown(commands.subscribe(() => {}))
  await shown.until(({ answer }) => answer === 0)
  await commands.send(add(2000))
  t.match(commands.state(), { rejection: { code: 'too_much' } })

  const sending = commands.send(add(2000))
  signedIn.jwt = await signIn({ sub: 'eve', org: 'first' })
  client.resetUser()
  t.equal(shown.state().answer, undefined)
  await sending
  t.strictSame(commands.state(), idle, "the previous user's rejection is not shown")
  await shown.until(({ answer }) => answer === 0)

  signedIn.jwt = await signIn({ sub: 'eve', org: 'second' })
  mount(t, client, 'second', 'a')
  await shown.until(({ error }) => error !== undefined)
  t.match(shown.state(), { answer: undefined, isStale: false, error: { code: 'FORBIDDEN' } })
})

for (const kind of ['jwt', 'token'] as const)
  t.test(`with a ${kind}, a command is pending until the answers include it`, async t => {
    const client =
      kind === 'jwt' ? (await clientOf('fay', kind)).client : createClient({ url, token: 'master' })
    const [changed, unchanged] = [mount(t, client, kind, 'a'), mount(t, client, kind, 'b')]
    for (const shown of [changed, unchanged]) await shown.until(({ answer }) => answer === 0)
    const commands = createCommandStore(client, 'counter', `${kind}/a`)
    await node.queries.pause('totals')
    const sending = commands.send(add())
    await eventually(
      async () => (await node.loadAggregate('counter', `${kind}/a`)).sequence === 1,
      'it is committed',
    )
    await client.query('totals', 'of', { org: kind, id: 'a' })
    t.equal(commands.state().isPending, true)
    await node.queries.resume('totals')
    t.match(await sending, { type: 'accepted' })
    t.strictSame([commands.state(), changed.state().answer], [idle, 1])

    t.equal(await commands.send({ type: 'Unknown', data: {} }), undefined)
    t.match(commands.state(), {
      isPending: false,
      error: { code: kind === 'jwt' ? 'FORBIDDEN' : 'UNKNOWN_COMMAND' },
    })
  })

t.test('on a server, the hooks render without an answer, even if the client has one', async t => {
  const { client, requests } = await clientOf('gus', 'server')
  function Total() {
    const { answer = 'none' } = useAnswer(client, 'totals', 'of', { org: 'server', id: 'a' })
    return `${answer} ${useCommand(client, 'counter', 'server/a').isPending}`
  }
  t.equal(renderToString(createElement(Total)), 'none false')
  await client.query('totals', 'of', { org: 'server', id: 'a' })
  t.equal(requests.length, 1, 'rendering has made no request')
  await mount(t, client, 'server', 'a').until(({ answer }) => answer === 0)
  t.equal(renderToString(createElement(Total)), 'none false')
})
