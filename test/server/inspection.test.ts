// Snapshots and statistics over HTTP and on the command line, against one node in memory.

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import type { DomainEvent } from '../../src/core/events/event.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually } from '../support/eventually.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { cappedCounter, startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test) {
  const folder = await createFolder(t)
  await mkdir(join(folder, 'data'))
  let drift = 0
  const counter = {
    ...cappedCounter,
    snapshotEvery: 1,
    apply: ({ total }: { total: number }, { data: { by } }: DomainEvent<string, { by: number }>) => ({
      total: total + by + (by === 1 ? drift : 0),
    }),
  }
  /** From now on, a replay of counter/wrong gives another state than its snapshot holds. */
  const makeSnapshotWrong = (): void => {
    drift += 1
  }
  const node = await startMemoryNode(t, { aggregates: [counter] })
  const socketPath = join(folder, 'data', 'control.sock')
  const server = await createControlServer({ node, socketPath, log: silentLog })
  const client = createControlClient({ socketPath })
  t.teardown(async () => {
    await client.close()
    await server.close()
  })
  for (const [id, by] of [
    ['a/b ü', 2],
    ['wrong', 1],
  ] as const) {
    await client.execute('counter', id, { type: 'Add', data: { by } })
    await eventually(async () => (await node.latestSnapshot('counter', id)) !== null, `${id} has a snapshot`)
  }
  return { node, client, makeSnapshotWrong, cli: (...argv: string[]) => runCli(folder, argv) }
}

t.test('a client gets what the node says', async t => {
  const { node, client } = await serve(t)
  t.same(await client.latestSnapshot('counter', 'a/b ü'), await node.latestSnapshot('counter', 'a/b ü'))
  t.equal(await client.latestSnapshot('counter', 'none'), null)
  t.same(await client.aggregateStats('counter', 'a/b ü'), await node.aggregateStats('counter', 'a/b ü'))
  await t.rejects(client.aggregateStats('counter', 'none'), { code: 'ENTITY_NOT_FOUND' })
  const stats = await node.systemStats()
  // Memory use and uptime differ from call to call.
  node.systemStats = async () => stats
  t.same(await client.systemStats(), stats)
  const progress: unknown[] = []
  const summary = await client.rebuildSnapshots('counter', { onProgress: step => progress.push(step) })
  t.same(summary, await node.rebuildSnapshots('counter'))
  t.match(progress, [
    { done: 0, total: 2, current: { aggregate: { id: 'a/b ü' } } },
    { done: 1, total: 2 },
    { done: 2, total: 2, current: null },
  ])
  t.match(await client.rebuildSnapshots('counter', { id: 'a/b ü' }), { rebuilt: 1, differencesTotal: 0 })
  await t.rejects(client.rebuildSnapshots('coutner'), { code: 'UNKNOWN_AGGREGATE_TYPE' })
  const stop = AbortSignal.abort(new Error('enough'))
  await t.rejects(client.rebuildSnapshots('counter', { signal: stop }), { message: 'enough' })
})

t.test('the command line shows snapshots, and says when there is none', async t => {
  const { cli } = await serve(t)
  const text = await cli('snapshot', 'counter', 'a/b ü')
  t.match(text, {
    code: 0,
    out: /counter\/a\/b ü {2}sequence 1, partition \d, index \d.*\n\{\n {2}"total": 2\n\}/,
  })
  const json = await cli('snapshot', 'counter', 'a/b ü', '--json')
  t.match(JSON.parse(json.out), { sequence: 1, state: { total: 2 }, isCurrent: true })
  t.match(await cli('snapshot', 'counter', 'none'), { code: 5, err: /counter "none" has no snapshot/ })
})

t.test('snapshots are made again; a difference is told, and exits 1', async t => {
  const { cli, makeSnapshotWrong } = await serve(t)
  makeSnapshotWrong()
  t.match(await cli('snapshot', 'rebuild', 'counter', 'a/b ü'), {
    code: 0,
    out: /^1 snapshot rebuilt, no differences\n$/,
  })
  t.match(await cli('snapshot', 'rebuild', 'counter'), {
    code: 1,
    out: /^differs {2}counter\/wrong, sequence 1: its snapshot was \{"total":1\}, but its events give \{"total":2\}\n2 snapshots rebuilt, 1 differed and were corrected\n$/,
  })
  makeSnapshotWrong()
  const json = await cli('snapshot', 'rebuild', 'counter', '--json')
  t.equal(json.code, 1)
  const lines = json.out
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line) as { event: string })
  t.same(
    lines.map(({ event }) => event),
    ['rebuilding', 'rebuilding', 'rebuilding', 'rebuilt'],
  )
  t.match(await cli('snapshot', 'rebuild', 'coutner'), { code: 2, err: /did you mean counter\?/ })
})

t.test('statistics of the node and of an aggregate', async t => {
  const { cli } = await serve(t)
  t.match(await cli('stats'), { code: 0, out: /commands +2 accepted[\s\S]*counter +2 +2 +\S+ v1: 2/ })
  t.match(JSON.parse((await cli('stats', '--json')).out), {
    store: { aggregates: [{ type: 'counter', events: 2 }] },
  })
  t.match(await cli('stats', 'counter', 'a/b ü'), {
    code: 0,
    out: /events +1, \d+ bytes\n[\s\S]*snapshot +.*sequence 1/,
  })
  t.match(JSON.parse((await cli('stats', 'counter', 'a/b ü', '--json')).out), { sequence: 1, pending: 0 })
  t.match(await cli('stats', 'counter'), { code: 2, err: /the id of the counter is missing/ })
  t.match(await cli('stats', 'counter', 'none'), { code: 5 })
})

t.test('a body that is wrong is refused with what is allowed', async t => {
  const { client } = await serve(t)
  for (const [type, options, message] of [
    [3, {}, /type is missing in the body/],
    ['counter', { id: 3 }, /id is 3; allowed: the id of an aggregate/],
  ] as const) {
    const call = client.rebuildSnapshots(type as string, options as unknown as { id: string })
    await t.rejects(call, { code: 'INVALID_ARGUMENT', message })
  }
})
