// How far handlers are, kept beside the log: on every voter, or else in the log, and of no other history.

import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { createMemberCalls, type MemberCallsInit } from '../../../src/cluster/member-calls.ts'
import type { Outcome } from '../../../src/core/aggregate/outcome.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { unsupportedMethod } from '../../../src/mesh/unsupported-method.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import {
  checkpointPartKey,
  emptyCheckpoint,
} from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { createCheckpointNotes } from '../../../src/readers/reactions/checkpoint/checkpoint-notes.ts'
import { createCheckpointer } from '../../../src/readers/reactions/checkpoint/checkpointer.ts'
import type { PositionStore, ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import type { StoreBatch } from '../../../src/store/store.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { add, leaderOf, required, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

type Served = (from: string, body: Uint8Array) => Promise<Uint8Array> | Uint8Array

const replicaIdOf = (name: string): string => `${name}/disk`

/** Replicas of one partition; each has a log of its own. `hash`: how the entry at an index is hashed there. */
function createReplicas(names: readonly string[]) {
  const served = new Map<string, Map<string, Served>>()
  const away = new Set<string>()
  /** In contact, and too busy to answer this often. */
  const busy = new Map<string, number>()
  const voters = [...names]
  const learners: string[] = []
  const replica = (self: string) => {
    const settings = new Map<string, string>()
    const own = new Map<string, Served>()
    served.set(self, own)
    const facts = { term: 1, hash: (index: number): number | undefined => (index > 0 ? index : undefined) }
    const rpc: MemberCallsInit['rpc'] = {
      serve: (method, handler) => void own.set(method, handler),
      async request(peerId, method, body) {
        await facts.sent
        const handler = served.get(peerId)?.get(method)
        const left = busy.get(peerId) ?? 0
        busy.set(peerId, left - 1)
        if (left > 0) throw new GlynError('TIMEOUT', `${peerId} is busy`)
        if (handler === undefined) throw unsupportedMethod(method)
        return await handler(self, body)
      },
    }
    const calls = createMemberCalls({ self, rpc, log: silentLog } as MemberCallsInit)
    const places = createCheckpointNotes({
      // Every replica counts as a member.
      members: { self, method: (...declared) => calls.method(...declared, { authorize() {} }) },
      isConnected: peerId => !away.has(peerId),
      engine: {
        status: () =>
          ({
            term: facts.term,
            commitIndex: 9,
            configuration: { voters: voters.map(replicaIdOf), learners: learners.map(replicaIdOf) },
          }) as never,
      },
      store: {
        settings: () => settings,
        async write(batch: StoreBatch) {
          await facts.written
          for (const [name, value] of Object.entries(batch.settings)) settings.set(name, String(value))
        },
        log: () => ({
          hash(index: number) {
            const hash = facts.hash(index)
            return hash === undefined ? undefined : Uint8Array.of(hash)
          },
          term: () => undefined,
          entries: () => [{ kind: facts.kind }],
        }),
      },
    })
    return { facts, places, settings, forget: () => own.clear() }
  }
  return { away, busy, voters, learners, replicas: names.map(replica) }
}

t.test('every voter has the last note, and whoever leads next finds it', async t => {
  const { replicas, away, voters } = createReplicas(['a', 'b', 'c'])
  const [a, b, c] = replicas
  if (a === undefined || b === undefined || c === undefined) throw new Error('three replicas')
  t.equal(await a.places.keep(1, { x: 7, y: 5 }), true)
  t.equal(await a.places.keep(1, { x: 7, y: 6 }), true)
  t.strictSame(await b.places.kept(1), { x: 7, y: 6 })
  t.strictSame(await b.places.kept(2), {}, 'of another partition there is none')

  t.equal(await a.places.keep(3, { x: 7 }), true)
  t.equal(await a.places.keep(3, {}), true, 'the last one was dropped')
  t.strictSame(await b.places.kept(3), {})

  away.add('c')
  t.equal(await a.places.keep(1, { x: 8, y: 6 }), false, 'one of them has not heard')
  t.strictSame(await b.places.kept(1), { x: 8, y: 6 })
  away.delete('c')
  t.strictSame(await c.places.kept(1), { x: 8, y: 6 }, 'it asks the others')

  b.facts.term = 2
  t.equal(await a.places.keep(1, { x: 9, y: 7 }), false, 'b may lead, and have read the notes')
  t.strictSame(await b.places.kept(1), { x: 9, y: 7 }, 'where it arrived it is true all the same')
  t.equal(await b.places.keep(1, { x: 9, y: 9 }), true)
  t.equal(await a.places.keep(1, { x: 8, y: 8 }), false, 'a leader of before is late')
  t.strictSame(await a.places.kept(1), { x: 9, y: 9 })

  c.facts.hash = index => (index < 9 ? index : index + 100)
  t.strictSame(await c.places.kept(1), {}, 'another entry is there: what is said of it is of another history')
  c.facts.hash = () => undefined
  t.strictSame(await c.places.kept(1), {})

  voters.splice(1, 1)
  c.forget()
  t.equal(await a.places.keep(1, { x: 10 }), false, 'an earlier release knows of no notes')
})

t.test('a voter that is busy may have the only note, and is asked again', async t => {
  const { replicas, busy, voters } = createReplicas(['a', 'b'])
  const [a, b] = replicas
  if (a === undefined || b === undefined) throw new Error('two replicas')
  voters.splice(1, 1)
  t.equal(await a.places.keep(1, { x: 7 }), true, 'b does not vote yet')
  voters.push('b')
  busy.set('a', 2)
  t.strictSame(await b.places.kept(1), { x: 7 })
  busy.set('a', 100)
  t.strictSame(await b.places.kept(1), {}, 'but not for ever: what the log has is repeated')
})

t.test('a new leader does not repeat finished work', t =>
  onVirtualTime(t, async world => {
    const handled: string[] = []
    const mail = defineHandler({
      name: 'mail',
      startFrom: 'beginning',
      handle: event => void handled.push(event.id),
    })
    const nodes = await startCluster(world, 3, { partitions: 1, handlers: [mail] })
    const leader = required(leaderOf(world, 1))
    await leader.consumers.create('invoices', { from: 'start' })
    const countEvents = (): number =>
      leader.store.readPartition(1, { afterIndex: 0, throughIndex: 100, limit: 100 }).events.length
    const before = countEvents()
    await leader.execute('counter', 'one', add(1))
    await world.until(
      () => nodes.every(({ store }) => /"handler\/mail"/.test(store.settings().get('places/1') ?? '')),
      'every voter has the checkpoint',
    )
    // The acknowledgement of a consumer is replicated before it returns.
    const { lease } = await leader.consumers.pull('invoices')
    await leader.consumers.ack('invoices', lease ?? '')
    t.equal(countEvents(), before + 1, 'the log has grown by the event only')
    world.kill(leader.peerId)
    const survivor = required(world.nodes()[0])
    await survivor.execute('counter', 'two', add(1))
    await world.until(() => handled.includes('counter/two/1'), 'the next event is handled')
    t.strictSame(handled, ['counter/one/1', 'counter/two/1'])
    const { events } = await survivor.consumers.pull('invoices')
    t.strictSame(
      events.map(({ id }) => id),
      ['counter/two/1'],
      'an acknowledged event is not redelivered',
    )
  }),
)

t.test('what cannot be kept beside the log goes into it', async t => {
  const clock = createManualClock()
  const over = new AbortController()
  t.teardown(() => over.abort())
  const kept: unknown[] = []
  const logged: unknown[] = []
  let answer: PositionStore['keep'] = async () => true
  const environment = {
    clock,
    log: silentLog,
    places: {
      keep(partition, positions) {
        kept.push({ ...positions })
        return answer(partition, positions)
      },
      kept: async () => ({}),
    },
    async execute(_partition, { aggregate, command }) {
      t.strictSame(aggregate, checkpointPartKey(3, 1))
      logged.push(command.data)
      return {} as Outcome
    },
  } as Partial<ReactionEnvironment> as ReactionEnvironment
  const known = { state: emptyCheckpoint(), part: 1, sequence: 0, lastPart: 1 }
  const checkpointer = createCheckpointer({ environment, partition: 3, term: 1, known, signal: over.signal })
  const done = { performed: 1, passed: 0 }

  checkpointer.note('process/p/in', 9, { repeatable: 1, passed: 0 })
  checkpointer.note('handler/a', 4, done)
  await clock.advance(1000)
  t.strictSame([kept, logged], [[{ 'handler/a': 4 }], []])
  await clock.advance(59_000)
  t.strictSame(
    logged,
    [{ positions: { 'process/p/in': 9, 'handler/a': 4 } }],
    'the log has it within a minute',
  )
  t.equal(kept.length, 1)

  const answered = Promise.withResolvers<boolean>()
  answer = () => answered.promise
  for (let index = 5; index < 205; index += 1) checkpointer.note('handler/a', index, done)
  checkpointer.note('handler/a', 205, done)
  t.strictSame(kept.at(-1), { 'handler/a': 204 }, 'two hundred do not wait')
  answered.resolve(true)
  await clock.advance(0)
  answer = async () => false
  await clock.advance(1000)
  t.strictSame(kept.at(-1), { 'handler/a': 205 }, 'nor is one forgotten that came meanwhile')
  t.strictSame(logged.slice(1), [{ positions: { 'handler/a': 205 } }])

  answer = async () => {
    throw new Error('the store is overloaded')
  }
  checkpointer.note('handler/a', 206, done)
  await clock.advance(1000)
  t.strictSame(logged.at(-1), { positions: { 'handler/a': 206 } })
})

t.test('a voter is asked only once if a note is known, or if it cannot have one', async t => {
  for (const holder of ['a', 'b', undefined]) {
    const { replicas, busy, voters } = createReplicas(['a', 'b', 'c'])
    const [a, , c] = replicas
    const everyone = voters.splice(0, 3, holder)
    if (holder === undefined) c.forget()
    else await a.places.keep(1, { x: 7 })
    voters.splice(0, 1, ...everyone)
    const before = holder === undefined ? 0 : 9
    busy.set('c', before)
    await a.places.kept(1)
    t.equal(before - busy.get('c'), 1)
  }
})

t.test('a delayed note does not replace a later one, even while that is being written', async t => {
  const { replicas } = createReplicas(['a', 'b'])
  const [a, b] = replicas
  const [network, disk] = [Promise.withResolvers(), Promise.withResolvers()]
  a.facts.sent = network.promise
  b.facts.written = disk.promise
  const delayed = a.places.keep(1, { x: 1 })
  await turn()
  a.facts.sent = undefined
  const later = a.places.keep(1, { x: 2 })
  for (const { resolve } of [network, disk]) await turn().then(resolve)
  t.same([await delayed, await later], [false, true])
})

t.test('a note needs a hash, for which it passes only removed and committed entries', async t => {
  for (const [kind, hashed, isKept] of [
    ['removed', 5, true],
    ['removed', 10, false],
    ['command', 5, false],
  ]) {
    const { replicas, away } = createReplicas(['a'])
    const [{ facts, places }] = replicas
    // A node has no connection to itself.
    away.add('a')
    Object.assign(facts, { kind, hash: index => (index === hashed ? index : undefined) })
    t.equal(await places.keep(1, { x: 3 }), isKept)
    facts.term = undefined
    t.equal(await places.keep(2, { x: 3 }), false, 'a node without the replica keeps nothing')
  }
})

t.test('a learner gets a vote only when it has the last note, however fast the notes change', async t => {
  const { replicas, away, voters, learners } = createReplicas(['a', 'b'])
  const [a, b] = replicas
  learners.push(...voters.splice(1, 1))
  const mayPromote = (): boolean => a.places.mayPromote(1, 'b/disk')
  const storedOnLearner = () => JSON.parse(b.settings.get('places/1') ?? '{}').positions
  t.equal(mayPromote(), true, 'without a note, nothing waits')

  await a.places.keep(1, { x: 7 })
  a.facts.term = b.facts.term = 2
  away.add('b')
  for (let round = 0; round < 2; round += 1)
    t.equal(await turn().then(mayPromote), false, 'it is unreachable')
  await turn()
  away.delete('b')
  t.equal(mayPromote(), false, 'the note is on its way')
  await turn()
  t.strictSame(storedOnLearner(), { x: 7 }, 'a note of an earlier term is copied too')

  away.add('b')
  t.equal(await a.places.keep(1, { x: 8 }), false, 'a note that the learner misses is not durable')
  t.equal(await a.places.keep(1, { x: 9 }), true, 'and the next one does not wait for it')
  away.delete('b')
  t.equal(mayPromote(), false, 'it needs another copy')
  t.equal(await a.places.keep(1, { x: 10 }), true)
  await turn()
  t.strictSame(storedOnLearner(), { x: 10 })
  t.equal(mayPromote(), true)
})

t.test('a learner that answers without storing the note is not kept waiting', async t => {
  const { replicas, voters, learners } = createReplicas(['a', 'b'])
  const [a, b] = replicas
  learners.push(...voters.splice(1, 1))
  await a.places.keep(1, { x: 7 })
  b.forget()
  t.equal(a.places.mayPromote(1, 'b/disk'), false)
  await turn()
  t.equal(a.places.mayPromote(1, 'b/disk'), true, 'its release has no notes')
})

t.test(
  'finished work is not repeated when the only voter that stored it fails after the cluster has grown',
  t =>
    onVirtualTime(t, async world => {
      const handled: string[] = []
      const mail = defineHandler({ name: 'mail', handle: event => void handled.push(event.id) })
      const options = { partitions: 1, handlers: [mail] }
      const first = await startMember(world, 'a', options)
      await first.consumers.create('invoices', { from: 'start' })
      await first.execute('counter', 'one', add(1))
      await world.until(() => handled.length === 1, 'the event is handled')
      const { lease } = await first.consumers.pull('invoices')
      await first.consumers.ack('invoices', lease ?? '')

      const second = await startMember(world, 'b', options)
      await startMember(world, 'c', options)
      await world.untilVoters(second, 3)
      world.kill('a')
      await second.execute('counter', 'two', add(1))
      await world.until(() => handled.includes('counter/two/1'), 'the next event is handled')
      t.strictSame(handled, ['counter/one/1', 'counter/two/1'])
      t.match(await second.consumers.pull('invoices'), { events: [{ id: 'counter/two/1' }] })
    }),
)
