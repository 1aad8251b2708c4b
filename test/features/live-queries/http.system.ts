import { join } from 'node:path'
import t, { type Test } from 'tap'
import { run } from '../../../src/cli/main.ts'
import { connect } from '../../../src/client/connect.ts'
import { readServerSentEvents } from '../../../src/client/server-sent-events.ts'
import { coversToken } from '../../../src/core/history/token.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { add, reader, record, totals } from './totals.ts'

const startNode = (t: Test) =>
  startMemoryNode(t, { queries: [totals({ echo: (_, parameters) => parameters })] })

async function serve(t: Test, node, more = {}) {
  const server = await createControlServer({
    node,
    tcp: { host: '127.0.0.1', port: 0 },
    log: silentLog,
    ...more,
  })
  t.teardown(() => server.close())
  return server
}

async function connectTo(t: Test, target, options = {}) {
  const client = await connect(target, { lazy: true, ...options })
  t.teardown(() => client.close())
  return client
}

t.test('the route sends answers, tokens and a final failure as server-sent events', async t => {
  const node = await startNode(t)
  const server = await serve(t, node)
  const get = (path: string, headers = {}) => fetch(`${server.url}/v1/watch/${path}`, { headers })
  const refusal = async (path: string, headers = {}) => {
    const response = await get(path, headers)
    return `${response.status} ${(await response.json()).error.code}`
  }
  t.equal(await refusal('nothing/of'), '404 UNKNOWN_QUERY')
  t.equal(await refusal('totals/nothing'), '404 UNKNOWN_QUESTION')
  t.equal(await refusal('totals/of?id=c-1'), '400 INVALID_ARGUMENT')
  t.equal(await refusal('totals/of?parameters={'), '400 INVALID_ARGUMENT')
  t.equal(await refusal('totals/of?parameters=null'), '400 INVALID_ARGUMENT')
  // The query must answer once before the deadline. Otherwise the error is TIMEOUT.
  t.equal(
    await refusal('totals/echo?timeoutMs=3000&after=now', { 'last-event-id': '1:999' }),
    '503 QUERY_LAGGING',
  )
  t.equal((await get('totals/of', { 'last-event-id': 'end' })).status, 204)
  const asked = await fetch(`${server.url}/v1/queries/totals/echo?watch=1&ticket=2&after=now`)
  t.same(await asked.json(), { watch: '1', ticket: '2' }, 'these names still belong to the user')

  const response = await get('totals/of?parameters={"id":"c-1"}&after=now')
  t.equal(response.headers.get('content-type'), 'text/event-stream')
  const next = reader(readServerSentEvents(response.body))
  t.match(await next(), { event: 'message', data: '0' })
  const { token } = await add(node, 'c-2')
  const moved = await next()
  t.equal(moved.event, 'token')
  t.ok(coversToken(moved.id, token))
  await add(node, 'c-1', 3)
  t.match(await next(), { event: 'message', data: '3' })
  server.refuseCalls()
  t.match(await next(), { event: 'failure', data: /SHUTTING_DOWN/ })
})

t.test(
  'a client fails over to a lagging node without an older answer, and its watches block no calls',
  async t => {
    const node = await startNode(t)
    const lagging = await node.addMember('12D3KooWOther', 'other')
    await lagging.queries.pause('totals')
    const asked: unknown[] = []
    const watchJson = (...input) => asked.push(input) && lagging.watchJson(...input)
    const servers = [await serve(t, node), await serve(t, { ...lagging, watchJson })]
    const client = await connectTo(
      t,
      servers.map(({ url }) => url),
    )

    const stop = new AbortController()
    const many = Array.from({ length: 70 }, (_, page) =>
      reader(client.watch('totals', 'echo', { page, after: 'mine' }, { signal: stop.signal }))(),
    )
    t.match((await Promise.all(many)).at(-1), { answer: { page: 69, after: 'mine' } })
    await add(client, 'c-1', 5)
    stop.abort()

    const seen = record(client.watch('totals', 'of', { id: 'c-1' }, { after: 'now' }))
    await eventually(() => seen.answers.length > 0, 'the first answer arrives')
    await servers[0].close()
    await eventually(() => asked.length > 0, 'the client has reconnected')
    await lagging.query('totals', 'of', { id: 'c-1' })
    await add(node, 'c-1')
    await lagging.queries.resume('totals')
    await eventually(() => seen.answers.includes(6), 'the watch continues')
    t.same(seen.answers, [5, 6])
    await client.close()
    await eventually(() => seen.isOver, 'the watch ends with its client')
    t.match(seen.error, { code: 'SHUTTING_DOWN' })
  },
)

t.test(
  'a watch needs the permission for its question, and ends when its access token is revoked',
  async t => {
    const node = await startNode(t)
    const { url } = await serve(t, node)
    const { token } = await node.tokens.create('page', { may: ['query totals of'] })
    const client = await connectTo(t, url, { token })
    await t.rejects(reader(client.watch('totals', 'echo', {}))(), { code: 'FORBIDDEN' })
    const next = reader(client.watch('totals', 'of', { id: 'c-1' }))
    await next()
    await node.tokens.revoke('page')
    await add(node, 'c-1')
    await t.rejects(next(), { code: 'UNAUTHORIZED', message: /was revoked/ })
  },
)

t.test('query --watch prints each changed answer until it is stopped', async t => {
  const node = await startNode(t)
  const folder = await createFolder(t)
  await serve(t, node, { socketPath: join(folder, 'control.sock') })
  const argv = ['query', 'totals', 'of', 'id=c-1', '--watch', '--data-dir', folder]
  const [text, json] = [createMemoryIo(folder), createMemoryIo(folder)]
  const codes = Promise.all([run(argv, text), run([...argv, '--json'], json)])
  await eventually(() => text.out() !== '' && json.out() !== '', 'the first answer is printed')
  await add(node, 'c-1', 42)
  await eventually(
    () => text.out().endsWith('\n42\n') && json.out().includes(':42,'),
    'the change is printed',
  )
  for (const io of [text, json]) io.signal('SIGINT')
  t.same(await codes, [0, 0])
  t.match(text.out(), /^\S+Z\n0\n\n\S+Z\n42\n$/)
  t.match(JSON.parse(json.out().trim().split('\n').at(-1)), { answer: 42, token: /\d:\d/, isChanged: true })
  t.match(await runCli(folder, [...argv, '--partial']), { code: 2, err: /leave out --partial/ })
})
