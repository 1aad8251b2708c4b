// Clients that stop reading, on real sockets. The node's count of unsent bytes runs on a manual clock.
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { connect as connectSocket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { connect } from '../../src/client/connect.ts'
import { silentLog } from '../../src/core/log.ts'
import { type StreamKind, streamKinds } from '../../src/core/meters/unsent-bytes.ts'
import { startUnsentBytes } from '../../src/node/start-unsent-bytes.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { add, reader, totalOf, totals } from '../features/live-queries/totals.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { createFolder } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'

/** It exceeds what a unix socket buffers. */
const padding = 'x'.repeat(900 * 1024)
const notes = {
  type: 'note',
  emptyState: {},
  handle: (_, { data }) => ({ type: 'Noted', data }),
  apply: state => state,
}
const answers = { padded: (db, parameters) => [totalOf(db, parameters), padding] }
const watchPath = '/v1/watch/totals/padded?parameters={"id":"c-1"}'

async function serve(t: Test, bytesMax: number) {
  const node = await startMemoryNode(t, { aggregates: [counter, notes], queries: [totals(answers)] })
  const clock = createManualClock()
  const warnings: object[] = []
  const log = { ...silentLog, warn: (fields, message) => warnings.push({ ...fields, message }) }
  const unsent = startUnsentBytes(clock, log, { bytesMax })
  node.unsentBytes = () => unsent
  const socketPath = join(await createFolder(t), 's')
  const server = await createControlServer({ node, socketPath, log: silentLog })
  const sockets: { destroy(): void }[] = []
  const disconnect = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  const client = await connect(socketPath, { lazy: true })
  t.teardown(async () => {
    disconnect()
    await client.close()
    await server.close()
  })
  /** Resolves with a response that nobody reads yet. */
  const open = async (path: string): Promise<IncomingMessage> => {
    const request = get({ socketPath, path, agent: false }).on('error', () => {})
    sockets.push(request)
    return (await once(request, 'response'))[0]
  }
  const send = (requests: string): void => {
    const socket = connectSocket(socketPath).on('error', () => {})
    sockets.push(socket.pause())
    socket.write(requests)
  }
  const note = () => node.execute('note', 'n-1', { type: 'Note', data: { padding } })
  const holds = (kind: StreamKind) => eventually(() => unsent.bytesOf(kind) > 0, `a ${kind} is stalled`)
  const isEmpty = (): boolean => streamKinds.every(kind => unsent.bytesOf(kind) === 0)
  return { node, clock, warnings, unsent, client, open, send, disconnect, note, holds, isEmpty }
}

t.test('stalled watchers share the bytes of an answer, and a healthy watcher keeps receiving', async t => {
  const { node, clock, unsent, client, open, disconnect, isEmpty } = await serve(t, 4 * padding.length)
  for (let count = 0; count < 10; count += 1) {
    await open(watchPath)
    // The token moves, and the answer stays the same.
    await add(node, 'c-2')
  }
  t.equal(Math.round(unsent.bytesOf('watch') / padding.length), 1)
  await clock.advance(30_000)
  await add(node, 'c-1', 5)
  for await (const { answer } of client.watch('totals', 'padded', { id: 'c-1' })) if (answer[0] === 5) break
  t.equal(unsent.closedOf('watch'), 0)
  disconnect()
  await eventually(isEmpty, 'the bytes are released')
})

t.test('every kind of response counts, and is cut when the total is exceeded', async t => {
  const { node, clock, warnings, unsent, open, send, note, holds, isEmpty } = await serve(t, 1000)
  await note()
  // The frames of a real backup are compressed, and would fit into the socket.
  node.backup = async function* () {
    yield Buffer.from(padding)
  }
  const paths = {
    watch: watchPath,
    subscription: '/v1/events?from=start',
    history: '/v1/aggregates/note/n-1/events',
    response: '/v1/queries/totals/padded?id=c-1',
    backup: '/v1/backup',
  }
  const responses = await Promise.all(Object.values(paths).map(open))
  const line = `${JSON.stringify({ key: padding, type: 'counter', id: 'c-3', command: 'Add', data: { by: 1 } })}\n`
  send(
    `POST /v1/batch HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/x-ndjson\r\ncontent-length: ${line.length}\r\n\r\n${line}`,
  )
  const kinds = [...Object.keys(paths), 'batch'] as StreamKind[]
  for (const kind of kinds) await holds(kind)
  const metrics = async () => await text(await open('/metrics'))
  t.match(await metrics(), /^glyn_unsent_bytes\{kind="history"\} 92\d{4}$/m)

  await clock.advance(2000)
  t.ok(isEmpty())
  for (const response of responses) await t.rejects(text(response), { code: 'ECONNRESET' })
  const after = await metrics()
  for (const kind of kinds) t.match(after, `glyn_streams_closed_total{kind="${kind}"} 1\n`)
  t.equal(unsent.closedOf('mesh'), 0)
  t.equal(warnings.length, kinds.length)
  t.match(warnings[0], { stalledMs: 1000, unsentBytes: Number, message: /closed the longest-stalled stream/ })
})

t.test('a stalled subscription gets backpressure, and resumes without a gap after it was cut', async t => {
  const { clock, unsent, client, note, holds } = await serve(t, 1000)
  await note()
  const next = reader(client.subscribe({ from: 'start' }))
  t.match(await next(), { sequence: 1 })
  await note()
  await holds('subscription')
  const heldBytes = unsent.bytesOf('subscription')
  await note()
  await note()
  t.ok(unsent.bytesOf('subscription') < heldBytes + padding.length, 'later events are not queued')
  await eventually(async () => {
    await clock.advance(2000)
    return unsent.closedOf('subscription') === 1
  }, 'the subscription is cut')
  for (const sequence of [2, 3, 4]) t.equal((await next()).sequence, sequence)
})

t.test('pipelined watches end with their connection', async t => {
  const { node, send, disconnect, isEmpty } = await serve(t, 1000)
  const signals: AbortSignal[] = []
  const { watchJson } = node
  node.watchJson = (...input) => signals.push(input[3].signal) && watchJson(...input)
  send(`GET ${watchPath} HTTP/1.1\r\nhost: localhost\r\n\r\n`.repeat(3))
  await eventually(() => signals.length === 3 && !isEmpty(), 'the watches run')
  disconnect()
  await eventually(() => signals.every(({ aborted }) => aborted), 'the watches end')
  t.ok(isEmpty())
})

t.test('a history of large events is read in short pages, and arrives whole', async t => {
  const { node, client } = await serve(t, 1000)
  const data = { padding: padding.slice(0, 30_000) }
  await Promise.all(Array.from({ length: 90 }, () => node.execute('note', 'n-1', { type: 'Note', data })))
  const limits: number[] = []
  const { loadEvents } = node
  node.loadEvents = (...input) => limits.push(input[2].limit) && loadEvents(...input)
  const sequences = (await client.loadEvents('note', 'n-1')).map(({ sequence }) => sequence)
  t.same(
    sequences,
    Array.from({ length: 90 }, (_, index) => index + 1),
  )
  t.same(limits, [50, 35, 35])
})

t.test('a large answer that nobody reads keeps its turn, and others are still answered', async t => {
  const large = () => padding.repeat(5)
  const node = await startMemoryNode(t, { queries: [totals({ large })] })
  const socketPath = join(await createFolder(t), 's')
  const server = await createControlServer({ node, socketPath, log: silentLog })
  t.teardown(() => server.close())
  const [response] = await once(
    get({ socketPath, path: '/v1/queries/totals/large', agent: false }),
    'response',
  )
  const bytes = large().length + 2
  t.equal(node.unsentBytes().bytesOf('large-answer'), bytes)
  t.equal((await node.query('totals', 'large', {})).length, bytes - 2)
  t.match(response.headers, { 'content-length': String(bytes), 'content-type': /^application\/json/ })
  t.equal((await text(response)).length, bytes)
  await eventually(() => node.unsentBytes().bytesOf('large-answer') === 0, 'the turn ends')
})
