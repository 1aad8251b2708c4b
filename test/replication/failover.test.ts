// What happens to commands and reads when the leader of their partition dies or is isolated.
import t from 'tap'
import type { Accepted, Outcome } from '../../src/core/aggregate/outcome.ts'
import { counter } from '../support/counter.ts'
import {
  add,
  entriesOf,
  healAll,
  idIn,
  isolate,
  leaderOf,
  logsAgree,
  type Member,
  membersOf,
  nextLeader,
  required,
  settle,
  startCluster,
  startMember,
} from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const partition = 1
const partitions = 2
const id = idIn(partition, partitions)
const anotherId = idIn(partition, partitions, { after: id })
const aggregate = { type: 'counter', id }
const envelopeOf = (commandId: string, by: number) => ({
  aggregate,
  command: add(by),
  commandId,
  metadata: {},
})
const commandIdsOf = (node: Member): readonly string[] =>
  node.store
    .readAggregate(aggregate, {
      partition,
      fromSequence: 1,
      throughIndex: Number.MAX_SAFE_INTEGER,
      limit: 10_000,
    })
    .map(event => event.commandId)

t.test('any node accepts a command and reports how many replicas hold it', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    for (const [index, node] of membersOf(world).entries()) {
      const outcome = (await node.execute(counter, id, add(1))) as Accepted
      t.match(outcome, { type: 'accepted', sequence: index + 1, replayed: false })
      t.ok(outcome.replicas >= 2 && outcome.replicas <= 3, `${outcome.replicas} replicas`)
    }
    for (const node of membersOf(world)) t.same((await node.loadAggregate(counter, id)).state, { total: 3 })
  }),
)

t.test('if the leader dies between commit and reply, a retry on another node returns the first outcome', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const leader = required(leaderOf(world, partition))
    const [caller, witness] = membersOf(world).filter(node => node !== leader) as [Member, Member]
    await caller.execute(counter, id, add(1))
    // From here on, the caller receives neither answers nor entries from the leader.
    world.network.mute(leader.peerId, caller.peerId)
    const direct = leader.parts.host.execute(partition, envelopeOf('once', 10))
    const first = (await direct) as Accepted
    t.match(first, { type: 'accepted', sequence: 2, replayed: false })
    const asked = caller.execute(counter, id, add(10), { commandId: 'once' })
    world.kill(leader.peerId)
    const outcome = (await asked) as Accepted
    t.equal(outcome.replayed, true)
    t.same(outcome.events, first.events)
    t.same(outcome.position, first.position)
    const other = (await witness.execute(counter, id, add(10), { commandId: 'once' })) as Accepted
    t.same([other.replayed, other.events], [true, first.events])
    t.same((await witness.loadAggregate(counter, id)).state, { total: 11 })
  }),
)

t.test('if the leader dies with commands in flight, the router retries and each command counts once', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const leader = required(leaderOf(world, partition))
    const callers = membersOf(world).filter(node => node !== leader)
    world.network.setFate(() => 5)
    const from = required(leader.parts.engine.status(partition)).commitIndex
    const outcomes: Outcome[] = []
    let isCrashed = false
    const clients = Array.from({ length: 6 }, async (_, client) => {
      // The clients continue until the leader has crashed.
      for (let n = 0; n < 10 || !isCrashed; n += 1) {
        const caller = required(callers[client % 2])
        outcomes.push(await caller.execute(counter, id, add(1), { commandId: `under-${client}-${n}` }))
      }
    })
    await world.until(
      () => {
        const { commitIndex } = required(leader.parts.engine.status(partition))
        return commitIndex > from + 15 && leader.parts.host.pendingCount() > 0
      },
      'some commands are committed and others are in flight',
      { everyMs: 1 },
    )
    world.kill(leader.peerId)
    isCrashed = true
    await Promise.all(clients)
    const count = outcomes.length
    t.ok(count >= 60, `${count} commands`)
    t.ok(outcomes.every(({ type }) => type === 'accepted'))
    t.same((await required(callers[0]).loadAggregate(counter, id)).state, { total: count })
    const successor = await nextLeader(world, partition, leader)
    const ids = commandIdsOf(successor)
    t.equal(ids.length, count)
    t.equal(new Set(ids).size, count)
    t.same(
      outcomes.map(outcome => (outcome as Accepted).sequence).sort((a, b) => a - b),
      Array.from({ length: count }, (_, n) => n + 1),
    )
  }),
)

t.test('an isolated leader acknowledges nothing, rejects nothing and answers no read', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const old = required(leaderOf(world, partition))
    const [caller] = membersOf(world).filter(node => node !== old) as [Member]
    await caller.execute(counter, id, add(5))
    isolate(world, old)
    t.equal(old.parts.engine.status(partition)?.role, 'leader', 'it believes that it leads')
    const { host } = old.parts
    // Even the answer for an idle aggregate needs a quorum.
    const quiet = { type: 'counter', id: anotherId }
    const results = await Promise.allSettled([
      host.execute(partition, envelopeOf('lonely', 7)),
      host.execute(partition, { ...envelopeOf('lonely-rejection', -1000), aggregate: quiet }),
      host.execute(partition, {
        ...envelopeOf('lonely-look', 0),
        command: { type: 'Look', data: { by: 0 } },
      }),
      host.load(partition, aggregate),
      host.loadEvents(partition, aggregate, { fromSequence: 1, limit: 10 }),
      old.execute(counter, id, add(70), { commandId: 'lonely-routed', timeoutMs: 5000 }),
    ])
    const codes = results.map(result =>
      result.status === 'rejected' ? (result.reason as { code: string }).code : 'ANSWERED',
    )
    t.same(
      codes.slice(0, 5),
      Array.from({ length: 5 }, () => 'OUTCOME_UNKNOWN'),
      'all pending calls fail together',
    )
    t.equal(codes[5], 'UNAVAILABLE', 'the routed command times out')
    t.not(old.parts.engine.status(partition)?.role, 'leader', 'without quorum it steps down')

    const successor = await nextLeader(world, partition, old)
    t.match(await caller.execute(counter, id, add(1)), { type: 'accepted', sequence: 2 })
    t.match(await successor.loadAggregate(counter, id), { state: { total: 6 } })
    healAll(world)
    await world.until(() => logsAgree(world, partition), 'all logs agree after healing')
    t.match(await old.loadAggregate(counter, id), { state: { total: 6 }, sequence: 2 })
    t.notOk(commandIdsOf(old).includes('lonely'), 'what was never committed is gone')
    // The leadership returns to the old leader. A command sent during that transfer could be retried and count as replayed.
    await settle(world)
    const retried = (await old.execute(counter, id, add(7), { commandId: 'lonely' })) as Accepted
    t.same([retried.replayed, retried.sequence], [false, 3], 'its retry counts once')
    for (const node of membersOf(world)) t.equal(node.parts.failure(), undefined)
  }),
)

t.test('a write that reached only one follower takes effect once when it is retried', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const old = required(leaderOf(world, partition))
    const [caller, other] = membersOf(world).filter(node => node !== old) as [Member, Member]
    // With the aggregate loaded, the leader proposes the next command before it notices that it is isolated.
    await old.parts.host.execute(partition, envelopeOf('before', 1))
    // The entry reaches one follower, and no acknowledgement comes back.
    world.network.mute(old.peerId, caller.peerId)
    world.network.mute(other.peerId, old.peerId)
    world.network.mute(caller.peerId, old.peerId)
    const lost = old.parts.host.execute(partition, envelopeOf('half', 3))
    await t.rejects(lost, { code: 'OUTCOME_UNKNOWN' })
    const retried = (await caller.execute(counter, id, add(3), { commandId: 'half' })) as Accepted
    const again = (await other.execute(counter, id, add(3), { commandId: 'half' })) as Accepted
    t.same(again.events, retried.events)
    t.equal(again.replayed, true)
    healAll(world)
    await world.until(() => logsAgree(world, partition), 'all logs agree after healing')
    for (const node of membersOf(world))
      t.same(
        commandIdsOf(node).filter(commandId => commandId === 'half'),
        ['half'],
      )
  }),
)

t.test('a minority acknowledges nothing, and resumes when quorum returns', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const survivor = required(membersOf(world)[0])
    await survivor.execute(counter, id, add(1))
    for (const node of membersOf(world).slice(1)) world.kill(node.peerId)
    await t.rejects(survivor.execute(counter, id, add(1), { commandId: 'alone', timeoutMs: 3200 }), {
      code: 'UNAVAILABLE',
      retryable: true,
    })
    await t.rejects(survivor.parts.host.load(partition, aggregate), {
      code: /^(NOT_LEADER|OUTCOME_UNKNOWN)$/,
    })
    await startMember(world, 'node-2')
    const outcome = (await survivor.execute(counter, id, add(1), { commandId: 'alone' })) as Accepted
    t.equal(outcome.sequence, 2)
    t.same((await survivor.loadAggregate(counter, id)).state, { total: 2 })
  }),
)

t.test('outcomes survive a crash of all nodes', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const [first] = membersOf(world) as [Member]
    const before = (await first.execute(counter, id, add(4), { commandId: 'before' })) as Accepted
    const nodes = membersOf(world)
    for (const node of membersOf(world)) world.kill(node.peerId)
    await Promise.all(nodes.map(({ peerId }) => startMember(world, peerId)))
    const node = required(membersOf(world)[2])
    const again = (await node.execute(counter, id, add(4), { commandId: 'before' })) as Accepted
    t.same([again.replayed, again.events], [true, before.events])
    await world.until(() => logsAgree(world, partition), 'the logs agree')
    t.equal(entriesOf(node, partition).length, entriesOf(required(membersOf(world)[0]), partition).length)
  }),
)

t.test('a node keeps its leaderships while each turn of its event loop takes half a second', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const leader = required(leaderOf(world, partition))
    const terms = async () => (await leader.status()).partitions.map(({ term }) => term)
    const before = await terms()
    for (let turn = 0; turn < 20; turn += 1) {
      world.processOf(leader.peerId).pause()
      await world.advance(500)
      world.processOf(leader.peerId).resume()
      await world.advance(1)
    }
    await world.advance(2000)
    t.same(await terms(), before)
  }),
)
