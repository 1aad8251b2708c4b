// Forming, joining and removal through the database.
import { PassThrough } from 'node:stream'
import t from 'tap'
import { reportFailure } from '../../src/cli/output/report-failure.ts'
import type { ControllerCommand } from '../../src/cluster/cluster-state.ts'
import { GlynError } from '../../src/core/errors.ts'
import { defineQuery } from '../../src/index.ts'
import type { EntryRange } from '../../src/log-engine/log-store.ts'
import { hashEntry } from '../../src/store/hash-entry.ts'
import { decodeRecord, encodeRecord } from '../../src/store/record-codec.ts'
import { add, atLevel, exitOf, required, settle, startCluster, startMember } from '../support/steering.ts'
import { leadersIn, membersAt, onDatabase, start, timeUntil, totalOf } from './database-world.ts'

t.test(
  'nodes that start at once form one cluster, with the settings of the first',
  onDatabase(async (t, world) => {
    const nodes = await Promise.all(
      ['a', 'b', 'c'].map((name, more) => startMember(world, name, { partitions: 2 + more })),
    )
    await settle(world)
    t.equal(new Set(nodes.map(node => node.clusterId)).size, 1)
    t.same(membersAt(world, 'c'), ['a', 'b', 'c'])
    t.equal(world.partsOf('c').dataPartitions().length, 2)
  }),
)

t.test(
  'a start waits for the database, for at most a minute',
  onDatabase(async (t, world) => {
    const restore = world.database.intercept(() => 'fail')
    const progress: string[] = []
    await t.rejects(start(world, 'a', { onProgress: text => progress.push(text) }), { code: 'UNAVAILABLE' })
    t.match(progress, [/^waiting for the database/])
    world.clock.after(30_000, restore)
    t.match(await (await start(world, 'a')).execute('counter', 'c', add(1)), { type: 'accepted' })
  }),
)

t.test(
  'a node that does not fit is refused before its first heartbeat',
  onDatabase(async (t, world) => {
    await start(world, 'a')
    const refusals = [
      [{ topic: 'other' }, { code: 'CLUSTER_MISMATCH', message: /--topic test/ }],
      [{ scope: 'other' }, { code: 'CLUSTER_MISMATCH', message: /--scope default/ }],
      [{ replicas: 3 }, { code: 'INVALID_ARGUMENT', message: /--replicas.*Omit it/ }],
      [{ keepLocalMs: 1000 }, { code: 'INVALID_ARGUMENT', message: /--keep-local.*whole history/ }],
      [{ expect: 3 }, { code: 'INVALID_ARGUMENT', message: /--expect/ }],
      [{ replaceAfterMs: 0 }, { code: 'INVALID_ARGUMENT', message: /--replace-after/ }],
    ] as const
    for (const [options, error] of refusals) await t.rejects(start(world, 'b', options), error)
    await t.rejects(start(world, 'old', {}, atLevel(11)), { code: 'STORE_FORMAT' })
    t.equal(world.database.tables.nodes.size, 1)
    const [node] = world.nodes()
    await t.rejects(required(node).changeSettings({ placement: 'ring' }), { code: 'INVALID_ARGUMENT' })
    t.equal((await required(node).placement()).strategy, undefined)
    await t.rejects(required(node).changeSettings({ replicas: 5 }), {
      code: 'INVALID_ARGUMENT',
      message: /database/,
    })
  }),
)

t.test(
  'a directory is refused if it belongs to another engine or another database',
  onDatabase(async (t, world) => {
    await start(world, 'raft', { store: undefined, keysStore: undefined })
    await world.stop('raft')
    await t.rejects(start(world, 'raft'), { code: 'CLUSTER_MISMATCH' })
    t.equal(world.database.tables.cluster, undefined, 'a start uploads nothing')
    await start(world, 'cache')
    await world.stop('cache')
    await t.rejects(start(world, 'cache', { store: undefined, keysStore: undefined }), {
      code: 'CLUSTER_MISMATCH',
      message: /with the same --store/,
    })
    await t.rejects(start(world, 'raft'), { code: 'CLUSTER_MISMATCH', message: /belongs to cluster/ })
  }),
)

t.test(
  'an empty node fills its cache before its first heartbeat, and reports its progress',
  onDatabase(async (t, world) => {
    const node = await start(world, 'a')
    await Promise.all(Array.from({ length: 200 }, (_, id) => node.execute('counter', `c${id}`, add(1))))
    let eventsAtFirstBeat: number | undefined
    world.database.intercept(({ node, name }) => {
      if (node !== 'b') return undefined
      if (name === 'heartbeat') eventsAtFirstBeat ??= world.diskOf('b').store.statistics().events
      return name === 'read' && eventsAtFirstBeat === undefined ? world.advance(1100) : undefined
    })
    const progress: string[] = []
    const events = world.diskOf('a').store.statistics().events
    await start(world, 'b', { onProgress: text => progress.push(text) })
    t.equal(eventsAtFirstBeat, events)
    t.match(progress.join('\n'), /filling the cache from the database: \d+ of 204 entries \(\d+ %\)/)
  }),
)

t.test(
  'a silent node is removed after a minute, and returns with a new identity and its cache',
  onDatabase(async (t, world) => {
    const [node] = await startCluster(world, 2)
    await required(node).execute('counter', 'c', add(1))
    await world.advance(100)
    world.kill('node-2')
    const ms = await timeUntil(world, () => membersAt(world, 'node-1').length === 1, 'the removal')
    t.match(
      world.logs.join(),
      /no contact with the only other member for 30 s\. A member that is down is removed/,
    )
    t.ok(ms >= 59_500 && ms <= 61_000, `${ms} ms`)
    await world.advance(1000)
    t.equal(world.database.tables.nodes.size, 1, 'its row is deleted')

    const reads: EntryRange[] = []
    world.database.intercept(({ node, name, args }) => {
      if (node === 'node-2' && name === 'read') reads.push(...(args[0] as EntryRange[]))
      return undefined
    })
    const back = await start(world, 'node-2')
    t.not(back.peerId, 'node-2')
    t.same(membersAt(world, 'node-2'), ['node-1', back.peerId])
    t.ok(reads.length > 0 && reads.every(({ after }) => after > 0), 'no partition is read from its beginning')
    t.equal(await totalOf(back, 'c'), 1)
  }),
)

t.test(
  'a stopped node keeps its identity for ten seconds',
  onDatabase(async (t, world) => {
    await startCluster(world, 2)
    await world.stop('node-2')
    await world.advance(5000)
    t.equal((await start(world, 'node-2')).peerId, 'node-2')
    await world.stop('node-2')
    const ms = await timeUntil(world, () => membersAt(world, 'node-1').length === 1, 'the removal')
    t.ok(ms >= 9500 && ms <= 11_000, `${ms} ms`)
  }),
)

t.test(
  'a node that is removed between filling its cache and its first heartbeat starts with a new identity',
  onDatabase(async (t, world) => {
    await startCluster(world, 2)
    await world.stop('node-2')
    const restore = world.database.intercept(({ node, name }) =>
      node === 'node-2' && name === 'heartbeat' ? 'fail' : undefined,
    )
    const starting = start(world, 'node-2')
    await world.until(() => membersAt(world, 'node-1').length === 1, 'the removal')
    restore()
    const { peerId } = await starting
    t.same(membersAt(world, 'node-2'), ['node-1', peerId])
    t.not(peerId, 'node-2')
  }),
)

t.test(
  'a node that was frozen until its removal answers nothing, and exits',
  onDatabase(async (t, world) => {
    const queries = [defineQuery({ name: 'q', init() {}, handle() {}, answer: { one: () => 1 } })]
    const [, frozen] = await startCluster(world, 2, { queries })
    world.processOf('node-2').pause()
    await world.until(() => membersAt(world, 'node-1').length === 1, 'the removal')
    const exit = exitOf(world, required(frozen))
    world.processOf('node-2').resume()
    await t.rejects(required(frozen).query('q', 'one', {}), { code: 'UNAVAILABLE' })
    t.match(await exit, { code: 'MEMBER_REMOVED', message: /Start it again/, details: { wasSilent: true } })
    await world.advance(3000)
    t.same(leadersIn(world), ['node-1', 'node-1', 'node-1'])
  }),
)

for (const wasSilent of [true, false])
  t.test(
    `a node without the database learns from a member that it was removed ${wasSilent ? 'for its silence' : 'by an operator'}`,
    onDatabase(async (t, world) => {
      const [first, second] = await startCluster(world, 2)
      world.database.intercept(({ node }) => (node === 'node-2' ? 'fail' : undefined))
      await world.advance(50_000)
      const exit = exitOf(world, required(second))
      if (!wasSilent) await required(first).removeMember('node-2')
      const error = await exit
      t.match(error, { code: 'MEMBER_REMOVED', details: { wasSilent } })
      const io = { stderr: new PassThrough() }
      const code = await world.outside(() => reportFailure(io, error, { isJson: true, command: 'start' }))
      t.equal(code, wasSilent ? 4 : 7)
    }),
  )

t.test(
  'a node leaves after it has transferred its partitions, but not the last one',
  onDatabase(async (t, world) => {
    const [first, second] = await startCluster(world, 2)
    const exit = exitOf(world, required(first))
    await required(first).leave()
    t.same(leadersIn(world), ['node-2', 'node-2', 'node-2'])
    t.equal(await exit, 'left')
    await t.rejects(required(second).leave(), { code: 'INVALID_ARGUMENT', message: /the last one/ })
  }),
)

t.test(
  'a leaving node takes the partitions back if no other node is left',
  onDatabase(async (t, world) => {
    const [first] = await startCluster(world, 2)
    const { controller } = required(first).parts
    await controller.submit({ type: 'drain-node', peerId: 'node-1', isDraining: true }, { timeoutMs: 1000 })
    world.kill('node-2')
    await world.advance(70_000)
    t.same(leadersIn(world), ['node-1', 'node-1', 'node-1'])
    t.notMatch(world.logs.join(), /could not be updated/)
  }),
)

t.test(
  'a query node caches only the controller, never leads, and waits for a full node to form the cluster',
  onDatabase(async (t, world) => {
    const starting = start(world, 'query', { role: 'query' })
    await world.advance(5000)
    t.equal(world.database.tables.cluster, undefined)
    await start(world, 'full')
    const node = await starting
    await node.execute('counter', 'c', add(1))
    for await (const event of node.subscribe({ from: 'start' })) {
      t.match(event, { aggregate: { id: 'c' } })
      break
    }
    t.same(
      world
        .diskOf('query')
        .store.recover()
        .map(({ partition }) => partition),
      [0],
    )
    world.kill('full')
    await world.advance(10_000)
    t.same(leadersIn(world), ['full', 'full', 'full'])
  }),
)

t.test(
  'a node stops if a copy of its directory runs elsewhere',
  onDatabase(async (t, world) => {
    const node = await startMember(world, 'a')
    const { nodes } = world.database.tables
    world.database.intercept(({ name }) => {
      if (name === 'heartbeat')
        for (const [id, row] of nodes) nodes.set(id, { ...row, counter: row.counter + 1 })
      return undefined
    })
    t.match(await exitOf(world, node), { code: 'IDENTITY_MISMATCH', message: /a copy of this one/ })
  }),
)

t.test(
  'heartbeats that arrive long after they have failed do not look like those of a copy',
  onDatabase(async (t, world) => {
    const node = await startMember(world, 'a')
    const { nodes } = world.database.tables
    let failed = 0
    const restore = world.database.intercept(({ name }) =>
      name === 'heartbeat' && ++failed > 0 ? 'fail' : undefined,
    )
    await world.advance(60_000)
    restore()
    await world.advance(1000)
    for (const [id, row] of nodes) nodes.set(id, { ...row, counter: row.counter + failed })
    await world.advance(1000)
    t.match(await node.execute('counter', 'c', add(1)), { type: 'accepted' })
  }),
)

t.test(
  'after 5,000 replacements, a node starts and knows only the latest removed members',
  onDatabase(async (t, world) => {
    await (await start(world, 'a')).execute('counter', 'c', add(1))
    const template = world.partsOf('a').membership.self()
    world.wipe('a')
    const { log, term } = required(world.database.tables.partitions[0])
    const last = decodeRecord(required(log.findLast(({ kind }) => kind === 'command')).payload)
    let sequence = last.firstSequence
    const append = (command: ControllerCommand): void => {
      sequence += 1
      const events = [{ type: command.type, version: 1, data: JSON.stringify(command) }]
      const payload = encodeRecord({ ...last, commandId: `old-${sequence}`, firstSequence: sequence, events })
      const draft = { index: log.length + 1, term, kind: 'command', payload } as const
      log.push({ ...draft, hash: hashEntry(required(log.at(-1)).hash, draft) })
    }
    for (let number = 1; number <= 5000; number += 1) {
      const peerId = `old-${number}`
      const placement = { voters: [`${peerId}/${template.storageId}`], learners: [] }
      append({ type: 'put-node', node: { ...template, peerId } })
      append({ type: 'place', wanted: { 1: placement, 2: placement } })
      append({ type: 'remove-node', peerId })
    }
    const node = await start(world, 'b')
    t.equal(await totalOf(node, 'c'), 1)
    const removed = [...world.partsOf('b').state().nodes.values()].filter(({ state }) => state === 'removed')
    t.same([removed.length, removed.at(-1)?.peerId], [16, 'old-5000'])
  }),
)

t.test(
  'a permanent error ends a start at once',
  onDatabase(async (t, world) => {
    const denied = new GlynError('STORE_READ_ONLY', 'the server is a standby')
    world.database.intercept(({ name }) => (name === 'form' ? denied : undefined))
    await t.rejects(start(world, 'a'), denied)
    t.ok(world.clock.now() < 100)
  }),
)
