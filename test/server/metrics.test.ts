// What Prometheus reads: every command that fails is counted by its code, and the state of the node is that of `status`.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { request } from 'undici'
import type { NodeStatus } from '../../src/api/node-api.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createMetrics } from '../../src/server/metrics/metrics.ts'
import { changeStatus, type MemoryNode, startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test, node?: MemoryNode) {
  const tcp = { host: '127.0.0.1', port: 0 }
  const socketPath = join(t.testdir(), 's')
  const given = node === undefined ? {} : { node }
  const server = await createControlServer({ socketPath, tcp, log: silentLog, ...given })
  t.teardown(() => server.close())
  const send = async (path: string, body: string, type = 'application/json') => {
    const headers = { 'content-type': type }
    const answer = await request(`${server.url}${path}`, { method: 'POST', headers, body })
    return { status: answer.statusCode, text: await answer.body.text() }
  }
  const metrics = async () => await (await request(`${server.url}/metrics`)).body.text()
  return { server, send, metrics }
}

const commands = '/v1/aggregates/counter/a/commands'
const add = '{"command":"Add","data":{"by":1}}'

t.test('commands that fail are counted by their codes, whoever refused them', async t => {
  const node = await startMemoryNode(t)
  const { server, send, metrics } = await serve(t)
  t.match(await send(commands, add), { status: 503 }, 'no node yet')
  t.match(await metrics(), 'glyn_command_errors_total{code="UNAVAILABLE"} 1\n')
  server.attach(node)
  // The command must fail inside the node, which counts it.
  const { execute } = node
  node.execute = (type, id, command, options) =>
    execute(type, id, command, { ...options, signal: AbortSignal.abort() })
  t.match(await send(commands, add), { status: 504 })
  t.match(await send('/v1/batch', `{"type":"counter","id":"a",${add.slice(1)}\n`, 'application/x-ndjson'), {
    text: /TIMEOUT/,
  })
  node.execute = execute
  t.match(await send('/v1/aggregates/unknown/a/commands', add), { status: 404 })
  t.match(await send(commands, add), { status: 200 })
  const text = await metrics()
  t.match(text, 'glyn_command_errors_total{code="UNAVAILABLE"} 1\n')
  t.match(text, 'glyn_command_errors_total{code="TIMEOUT"} 2\n')
  t.match(text, 'glyn_command_errors_total{code="UNKNOWN_AGGREGATE_TYPE"} 1\n')
  t.match(text, 'glyn_commands_total{result="failed"} 4\n')
  t.match(text, 'glyn_commands_total{result="accepted"} 1\n')
  t.match(text, 'glyn_command_seconds_bucket{le="+Inf"} 4\n', 'those that the node was asked for')
  t.match(text, 'glyn_command_seconds_count 4\n')
  changeStatus(node, ({ commands }) => ({ commands: { ...commands, errors: { UNAVAILABLE: 2 } } }))
  t.match(
    await metrics(),
    'glyn_command_errors_total{code="UNAVAILABLE"} 3\n',
    'the server and the node add up',
  )
})

t.test('the state of a node, and nothing of what is gone or unknown', async t => {
  const real = await startMemoryNode(t)
  const known = await real.status()
  const [sum] = known.queries
  const [member] = known.members
  if (sum === undefined || member === undefined) throw new Error('the node has no query or no member')
  const reaction = {
    name: 'letters',
    file: null,
    partitions: 1,
    lag: 5,
    lagSeconds: 61.5,
    timers: 2,
    refused: 1,
    passedOver: 0,
    lost: [],
    lastError: null,
  }
  let status: NodeStatus = {
    ...known,
    members: [member, { ...member, peerId: 'gone', reachable: false }],
    partitions: known.partitions.map(partition => ({
      ...partition,
      leader: partition.id === 1 ? null : partition.leader,
      voters: [member.peerId, 'gone'],
    })),
    queries: [{ ...sum, state: 'retrying', lag: 7, lagSeconds: 12.5, busyMs: 2500, eventsPerSecond: 40 }],
    reactions: [
      { ...reaction, kind: 'handler', state: 'running', busyMs: 750, eventsPerSecond: 0.5 },
      { ...reaction, kind: 'process', state: 'stopped' },
    ],
    disk: { path: '/data', freeBytes: 5 * 1024 ** 3, totalBytes: 10 * 1024 ** 3, daysLeft: 90 },
    problemKinds: ['member', 'query', 'member'],
    promises: [{ name: 'copies', holds: '', severity: 'warning', lost: 2 }],
    store: {
      ...known.store,
      bytes: 1,
      isSlow: true,
      syncs: {
        sumMs: 3500,
        counts: [
          { maxMs: 5, count: 10 },
          { maxMs: null, count: 2 },
        ],
      },
    },
  }
  const metrics = createMetrics(() => ({ ...real, status: async () => status }))
  t.teardown(() => metrics.close())
  const lines = (await metrics.expose()).text.split('\n')
  for (const line of [
    'glyn_partitions_without_leader 1',
    'glyn_replicas_missing 5',
    'glyn_leaderships_total 5',
    'glyn_problems{kind="member"} 2',
    'glyn_problems{kind="disk"} 0',
    'glyn_promise_lost{promise="copies",severity="warning"} 2',
    'glyn_query_state{query="sum",state="retrying"} 1',
    'glyn_query_lag_seconds{query="sum"} 12.5',
    'glyn_reaction_lag_seconds{kind="handler",name="letters"} 61.5',
    'glyn_reaction_state{kind="process",name="letters",state="stopped"} 1',
    'glyn_process_refused_commands{name="letters"} 1',
    'glyn_reader_busy_seconds_total{kind="query",name="sum"} 2.5',
    'glyn_reader_busy_seconds_total{kind="handler",name="letters"} 0.75',
    'glyn_reader_events_per_second{kind="query",name="sum"} 40',
    'glyn_reader_events_per_second{kind="handler",name="letters"} 0.5',
    'glyn_store_bytes 1',
    'glyn_disk_slow 1',
    'glyn_store_sync_seconds_bucket{le="0.005"} 10',
    'glyn_store_sync_seconds_bucket{le="+Inf"} 12',
    'glyn_store_sync_seconds_sum 3.5',
    `glyn_disk_seconds_left ${90 * 86_400}`,
  ])
    t.ok(lines.includes(line), line)
  status = { ...status, queries: [], reactions: [], disk: null }
  const { text } = await metrics.expose()
  t.notMatch(text, /"sum"|"letters"|^glyn_disk_free_bytes /m)
})

t.test('how late the event loop was since the last look', async t => {
  const metrics = createMetrics(() => null)
  t.teardown(() => metrics.close())
  const delays = async (): Promise<readonly number[]> => {
    const { text } = await metrics.expose()
    const found = text.matchAll(/^nodejs_eventloop_lag_(?:min|max|p50)_seconds (\S+)$/gm)
    return Array.from(found, ([, seconds]) => Math.round(Number(seconds) * 1000))
  }
  for (const delayMs of [2, 400, 2]) metrics.noteLoopDelay(delayMs)
  t.strictSame(await delays(), [2, 400, 2])
  t.strictSame(await delays(), [2, 400, 2], 'nothing new')
  metrics.noteLoopDelay(0)
  t.strictSame(await delays(), [0, 0, 0])
})

t.test('of a server', async t => {
  const { metrics } = await serve(t)
  const longest = async (): Promise<number> =>
    Number(/^nodejs_eventloop_lag_max_seconds (\S+)$/m.exec(await metrics())?.[1])
  const untilMs = performance.now() + 400
  while (performance.now() < untilMs);
  const deadlineMs = performance.now() + 10_000
  let seconds = 0
  while (seconds < 0.2 && performance.now() < deadlineMs) seconds = Math.max(seconds, await longest())
  t.ok(seconds >= 0.2, `${seconds} s`)
})

t.test('the Prometheus client starts no sampler that would wake an idle node', async t => {
  const intervals = t.capture(globalThis, 'setInterval', setInterval)
  const metrics = createMetrics(() => null)
  t.teardown(() => metrics.close())
  t.strictSame(
    intervals().filter(({ args }) => Number(args[1]) < 3_600_000),
    [],
  )
  t.notMatch((await metrics.expose()).text, /nodejs_eventloop_utilization/)
})
