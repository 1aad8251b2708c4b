// Appends are batched by partition, stay in order per aggregate, and are written exactly once across changes of leader.

import t from 'tap'
import { encodeAppend } from '../../../src/aggregates/append-frame.ts'
import { requestAppends } from '../../../src/aggregates/remote-appends.ts'
import type { GivenAppend } from '../../../src/api/node-api.ts'
import { hasCode } from '../../../src/core/errors.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { createAppender } from '../../../src/features/commands/appender.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { type Member, required, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const partitions = 4
const given = (id: string, sequence: number, more: Partial<GivenAppend> = {}): GivenAppend => ({
  aggregate: { type: 'counter', id },
  expectedSequence: sequence - 1,
  commandId: `${id}-${sequence}`,
  timeMs: sequence,
  metadata: '{}',
  events: [{ type: 'Added', version: 1, data: '{"by":1}' }],
  ...more,
})
const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n + 1)

/** An appender like the node's own, which also records the size of each request. */
function appenderOf(world: World, node: Member, requests: number[] = []) {
  const { parts } = node
  return createAppender({
    router: parts.router,
    clock: world.clock,
    partitionOf: parts.partitionOf,
    here(partition, appends) {
      requests.push(appends.length)
      return parts.host.append(partition, appends)
    },
    there(request) {
      requests.push(request.records.length)
      return parts.remote.append(request)
    },
  })
}

t.test('every event is written once and in order, although a leader dies', t =>
  onVirtualTime(t, async world => {
    const [first, ...others] = (await startCluster(world, 3, { partitions })) as [Member, ...Member[]]
    const ids = ['a', 'b', 'c', 'd', 'e', 'f']
    const requests: number[] = []
    const appender = appenderOf(world, first, requests)
    const all = ids.flatMap(id => range(200).map(sequence => given(id, sequence)))
    const done = appender.append(all, { timeoutMs: 60_000 })
    world.kill(required(others[0]).peerId)
    const results = await done
    t.equal(results.length, all.length)
    for (const { type } of results) if (type === 'conflict') t.fail('a conflict where nobody else appends')
    for (const id of ids) {
      const { sequence, state } = await first.loadAggregate('counter', id)
      t.same({ id, sequence, state }, { id, sequence: 200, state: { total: 200 } })
    }
    t.ok(requests.length < all.length / 4, `${requests.length} requests for ${all.length} appends`)
    const again = await appender.append(all, { timeoutMs: 60_000 })
    t.ok(again.every(({ type }) => type === 'duplicate'))
    t.match(again[0], {
      events: [
        { aggregateId: 'a', sequence: 1, partition: partitionOf({ type: 'counter', id: 'a' }, partitions) },
      ],
    })
    t.equal(appender.pendingCount(), 0)
  }),
)

t.test('an invalid append is named, and refused before anything is written', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'n0', { partitions })
    const refused = async (
      more: Partial<GivenAppend>,
      message: RegExp,
      code = 'INVALID_ARGUMENT',
    ): Promise<void> => {
      const call = node.append([given('w', 1), given('w', 2, more)], { timeoutMs: 5000 })
      await t.rejects(call, { code, message })
    }
    await refused(
      { aggregate: { type: 'glyn.reactions', id: 'x' } },
      /append 2: aggregate type is "glyn\.reactions"/,
    )
    await refused({ expectedSequence: -1 }, /append 2: expectedSequence is -1/)
    await refused({ timeMs: Number.NaN }, /append 2: timeMs is NaN/)
    await refused({ timeMs: Date.UTC(10_000) }, /append 2: timeMs is 2\d+; .* the end of the year 9999/)
    await refused({ metadata: '{"a":1}' }, /append 2: metadata a is 1/)
    await refused({ events: [] }, /append 2: events is \[\]/)
    await refused({ events: [{ type: 'A', version: 0, data: '{}' }] }, /append 2: event 1: version is 0/)
    await refused({ events: [{ type: 'A', version: 1, data: '{' }] }, /append 2: event 1: data is "\{"/)
    const large = { type: 'A', version: 1, data: JSON.stringify('x'.repeat(1_000_000)) }
    await refused(
      { events: [large, large, large] },
      /append 2 has 3\d+ bytes; allowed: 2097152/,
      'MESSAGE_TOO_LARGE',
    )
    t.equal((await node.loadAggregate('counter', 'w')).sequence, 0)
    const given2 = node.append([given('w', 1), given('w', 1, { commandId: 'other' })], { timeoutMs: 5000 })
    t.match(await given2, [
      { type: 'appended', index: Number },
      { type: 'conflict', sequence: 1 },
    ])
  }),
)

t.test('without a leader an append fails at its deadline, and the caller can abort it earlier', t =>
  onVirtualTime(t, async world => {
    const [first, ...others] = (await startCluster(world, 3, { partitions })) as [Member, ...Member[]]
    for (const { peerId } of others) world.kill(peerId)
    const appender = appenderOf(world, first)
    const controller = new AbortController()
    const waiting = appender.append([given('u', 1)], { timeoutMs: 60_000, signal: controller.signal })
    await t.rejects(appender.append([given('v', 1)], { timeoutMs: 300 }), { code: 'UNAVAILABLE' })
    controller.abort()
    await t.rejects(waiting, { code: 'TIMEOUT' })
    await world.until(() => appender.pendingCount() === 0, 'nothing waits')
  }),
)

t.test('a client cannot use a reserved command id', t =>
  onVirtualTime(t, async world => {
    await startMember(world, 'n0', { partitions: 1 })
    const mesh = world.network.createMesh({ peerId: 'client' })
    await mesh.start()
    await mesh.connect('/memory/n0', { signal: new AbortController().signal })
    const rpc = createRpc({ mesh, clock: world.clock })
    const ask = (append: GivenAppend) =>
      requestAppends(rpc, { peerId: 'n0', partition: 1, records: [encodeAppend(append)], timeoutMs: 5000 })
    const failure = await ask(given('a', 1, { commandId: 'glyn:x' })).catch((error: unknown) => error)
    t.ok(hasCode(failure, 'INVALID_ARGUMENT'))
    t.match(await ask(given('a', 1)), [{ type: 'appended' }])
  }),
)
