// A node that is offered more commands than it can decide refuses the excess early, and keeps serving the rest.
import t from 'tap'
import { NotNext } from '../../src/aggregates/journal.ts'
import { unknownOutcome } from '../../src/aggregates/leaderships.ts'
import { GlynError } from '../../src/core/errors.ts'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import { defineAggregate, defineProcess, send } from '../../src/index.ts'
import { counter } from '../support/counter.ts'
import { add, leaderOf, membersOf, settle, startMember } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

t.setTimeout(120_000)

const handleMs = 40
const capacity = 1000 / handleMs
const work = { type: 'Work', data: {} }
const leaderIn = (world: World) => leaderOf(world, partitionOf({ type: 'job', id: 'j' }, 1))

/** Each `handle` of a job blocks its node for `handleMs`: the clock advances, and timers and messages wait. */
function start(world: World, name: string, options: object = {}) {
  let busyUntilMs = 0
  let now = (): number => 0
  let resume = (): void => {}
  const job = defineAggregate({
    type: 'job',
    emptyState: 0,
    handle(_state, { data }) {
      busyUntilMs = now() + handleMs
      resume()
      return { type: 'Worked', data }
    },
    apply: count => count + 1,
  })
  return startMember(
    world,
    name,
    { aggregates: [job, counter], partitions: 1, ...options },
    {},
    ({ clock }) => {
      let cancel = (): void => {}
      now = () => Math.max(clock.now(), busyUntilMs)
      resume = () => {
        const process = world.processOf(name)
        process.pause()
        cancel()
        cancel = world.clock.after(busyUntilMs - clock.now(), () => process.resume())
      }
      return { clock: { ...clock, now } }
    },
  )
}

async function startAll(world: World, names: readonly string[], options: object = {}) {
  for (const name of names) await start(world, name, options)
  if (world.partsOf('a').logEngine === undefined) await settle(world)
  else await world.advance(30_000)
  return membersOf(world)
}

/** Offers twice the capacity. Returns how each command ended, and when. */
function offer(world: World, nodes, seconds: number, options: object = {}) {
  const beganMs = world.clock.now()
  return Promise.all(
    Array.from({ length: 2 * capacity * seconds }, async (_, index) => {
      await new Promise(resolve => world.clock.after((index * handleMs) / 2, resolve))
      const sentMs = world.clock.now()
      const end = await nodes[index % nodes.length].execute('job', 'j', work, options).then(
        ({ type }) => type,
        ({ code }) => code,
      )
      return { end, atMs: world.clock.now() - beganMs, ms: world.clock.now() - sentMs }
    }),
  )
}

const goodput = (results, fromSecond: number, seconds: number): number =>
  results.filter(
    ({ end, atMs }) =>
      end === 'accepted' && atMs >= fromSecond * 1000 && atMs < (fromSecond + seconds) * 1000,
  ).length / seconds

const problemsOf = async (node): Promise<string> => JSON.stringify((await node.status()).problems)

for (const engine of ['raft', 'database'] as const)
  for (const names of [['a'], ['a', 'b', 'c']])
    t.test(
      `${engine}, ${names.length} nodes: twice the capacity is refused early, and the rest succeeds`,
      t =>
        onVirtualTime(
          t,
          async world => {
            const nodes = await startAll(world, names)
            const leader = leaderIn(world)
            const terms = async () => (await leader.status()).partitions.map(({ term }) => term)
            const termsBefore = await terms()
            const offered = offer(world, nodes, 40)
            await world.advance(35_000)
            t.match(await problemsOf(leader), /is overloaded/)
            const results = await offered
            for (const second of [0, 10, 20, 30])
              t.ok(goodput(results, second, 10) >= 0.9 * capacity, `from ${second} s`)
            t.ok(
              results.every(({ atMs, ms }) => atMs < 15_000 || ms < 4000),
              'the queue does not stay near the deadline',
            )
            const late = results.filter(({ atMs }) => atMs > 25_000)
            t.strictSame(new Set(late.map(({ end }) => end)), new Set(['accepted', 'OVERLOADED']))
            t.ok(
              late.every(({ end, ms }) => ms < (end === 'accepted' ? 1500 : 250)),
              'nobody waits long',
            )
            t.match(
              await leader.loadAggregate('job', 'j'),
              { sequence: results.filter(({ end }) => end === 'accepted').length },
              'every stored command was acknowledged',
            )
            t.strictSame(await terms(), termsBefore)
            t.match(await leader.execute('job', 'j', work, { timeoutMs: 200 }), { type: 'accepted' })
            await world.advance(16_000)
            t.notMatch(await problemsOf(leader), /overloaded/)
          },
          { engine },
        ),
    )

t.test('a burst that fits its timeout succeeds in order, on the leader and through another node', t =>
  onVirtualTime(t, async world => {
    const nodes = await startAll(world, ['a', 'b', 'c'])
    const leader = leaderIn(world)
    for (const node of [leader, nodes.find(one => one !== leader)])
      for (const [id, count, timeoutMs] of [
        [`short-${node.peerId}`, 9 * capacity, undefined],
        [`long-${node.peerId}`, 20 * capacity, 30_000],
      ] as const) {
        const numbers = Array.from({ length: count }, (_, index) => index + 1)
        const outcomes = await Promise.all(numbers.map(() => node.execute('job', id, work, { timeoutMs })))
        t.strictSame(
          outcomes.map(({ sequence }) => sequence),
          numbers,
        )
      }
  }),
)

t.test('a burst of fast commands is not judged by the slow ones before it', t =>
  onVirtualTime(t, async world => {
    const [node] = await startAll(world, ['a'])
    const slow = Promise.all(Array.from({ length: 5 * capacity }, () => node.execute('job', 'j', work)))
    await world.advance(3000)
    const fast = Array.from({ length: 20 * capacity }, () => node.execute('counter', 'c', add(1)))
    const ends = await Promise.allSettled(fast)
    t.equal(ends.filter(({ status }) => status === 'rejected').length, 0)
    await slow
  }),
)

t.test('a command whose deadline has passed is not decided', t =>
  onVirtualTime(t, async world => {
    const [node] = await startAll(world, ['a'])
    const ends = await Promise.allSettled(
      Array.from({ length: 15 * capacity }, () => node.execute('job', 'j', work)),
    )
    const refused = ends.filter(({ status }) => status === 'rejected')
    t.strictSame(new Set(refused.map(({ reason }) => reason.code)), new Set(['OVERLOADED']))
    t.ok(refused.length < 6 * capacity)
    await world.advance(10_000)
    t.match(await node.loadAggregate('job', 'j'), { sequence: ends.length - refused.length })
  }),
)

t.test('callers with a short timeout keep their throughput too', t =>
  onVirtualTime(t, async world => {
    const nodes = await startAll(world, ['a', 'b', 'c'])
    const results = await offer(world, nodes, 10, { timeoutMs: 1000 })
    t.ok(goodput(results, 0, 10) >= 0.9 * capacity)
  }),
)

t.test('one impatient caller does not make a node refuse the others', t =>
  onVirtualTime(t, async world => {
    const [node] = await startAll(world, ['a'])
    const burst = Promise.all(Array.from({ length: 6 * capacity }, () => node.execute('job', 'j', work)))
    await world.advance(1000)
    await t.rejects(node.execute('job', 'j', work, { timeoutMs: 500 }), { code: 'OVERLOADED' })
    t.match(await node.execute('job', 'j', work), { type: 'accepted' })
    await burst
  }),
)

t.test('a workflow advances while its node refuses commands', t =>
  onVirtualTime(t, async world => {
    const count = defineProcess({
      name: 'count',
      filter: { aggregateTypes: ['job'] },
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: {},
      react: () => [send(counter, 'jobs', add(1))],
    })
    const nodes = await startAll(world, ['a'], { processes: [count] })
    const offered = offer(world, nodes, 30)
    await world.advance(29_000)
    const [jobs, counted] = await Promise.all([
      nodes[0].loadAggregate('job', 'j'),
      nodes[0].loadAggregate('counter', 'jobs'),
    ])
    // The one instance needs its commits one after the other, and each may wait for a `handle`.
    t.ok(counted.sequence > jobs.sequence / 3, `${counted.sequence} of ${jobs.sequence}`)
    await offered
  }),
)

t.test('other calls to an aggregate do not overtake its waiting commands', t =>
  onVirtualTime(t, async world => {
    const [node] = await startAll(world, ['a'])
    const burst = Promise.all(Array.from({ length: 50 }, () => node.execute('job', 'j', work)))
    const events = [{ type: 'Worked', version: 1, data: '{}' }]
    const order: string[] = []
    const [loaded, read, [appended]] = await Promise.all([
      node.loadAggregate('job', 'j').finally(() => order.push('j')),
      node.loadEvents('job', 'j'),
      node.append([
        {
          aggregate: { type: 'job', id: 'j' },
          commandId: 'c',
          timeMs: 0,
          metadata: '{}',
          expectedSequence: 50,
          events,
        },
      ]),
      node.loadAggregate('job', 'other').finally(() => order.push('other')),
    ])
    t.ok(Math.min(loaded.state, read.length) >= 50, `it read ${loaded.state} and ${read.length} events`)
    t.same([appended.type, order], ['appended', ['other', 'j']])
    t.same(new Set((await burst).map(({ type }) => type)), new Set(['accepted']))
  }),
)

t.test("a command whose user's permission expired in the queue does not wait again", t =>
  onVirtualTime(t, async world => {
    const [node] = await startAll(world, ['a'])
    const burst = Promise.all(Array.from({ length: 6 * capacity }, () => node.execute('job', 'j', work)))
    await world.advance(1000)
    const envelope = { aggregate: { type: 'job', id: 'own' }, command: work, commandId: 'c', metadata: {} }
    const permittedUntilMs = world.processOf('a').clock.now() + 750
    t.match(await node.parts.host.execute(1, { ...envelope, retry: true, permittedUntilMs }), {
      type: 'accepted',
    })
    await burst
  }),
)

t.test('a pipelined command that is stored during a change of leader is not reported as refused', t =>
  onVirtualTime(t, async world => {
    await startAll(world, ['a', 'b', 'c'])
    const leader = leaderIn(world)
    const { execute } = leader.parts.host
    // The first attempt loses its answer, the second one its predecessor, and the third one is refused.
    const errors = [
      unknownOutcome(1),
      new NotNext(true),
      new GlynError('OVERLOADED', 'late', { details: { queueWaitMs: 1 } }),
    ]
    const retries: unknown[] = []
    leader.parts.host.execute = (partition, command) => {
      if (command.aggregate.type !== 'job') return execute(partition, command)
      retries.push(command.retry)
      return Promise.reject(errors.shift())
    }
    const before = { commandId: 'before', settled: Promise.resolve() }
    await t.rejects(leader.executeNext(before, 'job', 'j', work), { code: 'OUTCOME_UNKNOWN' })
    t.strictSame(retries, [undefined, true, true])
  }),
)
