// The stream of events for an EventSource of a browser, and the ticket that opens it. `npm run test:edge` does it with a browser.
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import { type ErrorCode, GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { cappedCounter, startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test, node: NodeApi, token?: string) {
  const tcp = { host: '127.0.0.1', port: 0, ...(token === undefined ? {} : { token }) }
  const server = await createControlServer({ node, tcp, log: silentLog })
  t.teardown(() => server.close())
  const open = async (query: string, headers: Readonly<Record<string, string>> = {}) => {
    const signal = AbortSignal.timeout(20_000)
    const answer = await fetch(`${server.url}/v1/events?${query}`, { headers, signal })
    return { status: answer.status, messages: (await answer.text()).split('\n\n').slice(0, -1) }
  }
  return { open, url: server.url }
}

const add = { type: 'Add', data: { by: 1 } }

t.test('a browser that comes back after the end is told to stay away', async t => {
  const node = await startMemoryNode(t, {
    partitions: 1,
    aggregates: [cappedCounter, { ...cappedCounter, type: 'other' }],
  })
  await node.execute('counter', 'a', add)
  // This event is filtered out, so the stream reports its position in a message of its own.
  await node.execute('other', 'b', add)
  const { open } = await serve(t, node)
  const { messages } = await open('until=now&browser=true&aggregateType=counter')
  t.match(messages, [
    'event: ready\nid: \nretry: 1000\ndata: {}',
    /^id: .+\ndata: {"id":"counter\/a\/1"/,
    /^event: place\nid: /,
    'event: end\nid: end\ndata: {}',
  ])
  t.match(await open('until=now&browser=true', { 'last-event-id': 'end' }), { status: 204, messages: [] })
  const released = await open('until=now')
  t.equal(released.messages.at(0), 'event: ready\nid: \ndata: {}')
  t.equal(released.messages.at(-1), 'event: end\ndata: {}')
})

t.test('an error does not have the name of a lost connection, and ends the stream if it lasts', async t => {
  const node = await startMemoryNode(t)
  await node.execute('counter', 'a', add)
  const failing = (code: ErrorCode): NodeApi => ({
    ...node,
    subscribe() {
      const events = node.subscribe({ from: 'start', until: 'now' })
      const fail = async function* () {
        yield* events.batches?.() ?? []
        await sleep(20)
        throw new GlynError(code, 'no')
      }
      return { ...events, batches: fail, token: () => '' }
    },
  })
  const passing = await serve(t, failing('UNAVAILABLE'))
  const lasting = await serve(t, failing('STORE_CORRUPT'))
  t.match(
    (await passing.open('browser=true')).messages.at(-1),
    /^event: failure\ndata: {"error":{"code":"UNAVAILABLE"/,
  )
  t.match((await lasting.open('browser=true')).messages.at(-1), /^event: failure\nid: end\ndata: {"error":/)
  t.match((await lasting.open('')).messages.at(-1), /^event: error\ndata: {"error":/)
})

t.test('what is wrong with the call is its status, and no stream that is opened again for ever', async t => {
  const node = await startMemoryNode(t)
  const { open } = await serve(t, node)
  const ofPlaces = ['from=x', 'from=77:1', 'until=77:1', 'until=x', 'browser=yes', 'from=%2B77:1:1']
  const ofOne = [
    'aggregateId=a',
    'aggregateType=b&aggregateType=c&aggregateId=a',
    'aggregateType=b&fromSequence=2',
  ]
  const one = 'aggregateType=counter&aggregateId=a'
  for (const query of [...ofPlaces, ...ofOne, `${one}&aggregateId=b`, `${one}&fromSequence=0`])
    t.match(await open(`until=now&${query}`), { status: 400 }, query)
  t.match(await open('until=now&from=now'), { status: 200 })
  for (const id of ['a', 'b', 'a', 'a']) await node.execute('counter', id, add)
  const { messages } = await open(`until=now&${one}&fromSequence=2`)
  t.match(messages.slice(1, 3), [/"id":"counter\/a\/2"/, /"id":"counter\/a\/3"/])
  t.match(messages.slice(3), [/event: end/])
})

t.test('only a restricted ticket replaces the access token', async t => {
  const { open, url } = await serve(t, await startMemoryNode(t), 'secret')
  const headers = { authorization: 'Bearer secret' }
  const issued = await fetch(`${url}/v1/tickets/aggregates/counter/a`, { method: 'POST', headers })
  const { ticket } = (await issued.json()) as { readonly ticket: string }
  const stream = 'until=now&browser=true&aggregateType=counter&aggregateId=a'
  t.match(await open(`${stream}&ticket=${ticket}`), { status: 200 })
  for (const other of ['', 'secret']) t.match(await open(`${stream}&ticket=${other}`), { status: 401 })
  t.match(await fetch(`${url}/v1/tickets`, { method: 'POST', headers }), { status: 404 })
})
