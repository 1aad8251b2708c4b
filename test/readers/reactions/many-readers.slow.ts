// Runs in its own process: it counts function calls with V8's precise coverage, which slows all other code.
// A commit costs nothing for the readers that do not want it, and periodic work grows linearly with the readers.
import { Session } from 'node:inspector'
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { counter } from '../../support/counter.ts'
import { eventually } from '../../support/eventually.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, createPlace, reactionOf } from './on-a-node.ts'

const session = new Session()
session.connect()
session.post('Profiler.enable')
session.post('Profiler.startPreciseCoverage', { callCount: true })
t.teardown(() => session.disconnect())

/** Returns the calls since the last count, of the functions whose `<file> <name>` matches. */
function takeCalls(places: RegExp): number {
  let calls = 0
  session.post('Profiler.takePreciseCoverage', (error, taken) => {
    if (error !== null) throw error
    for (const { url, functions } of taken.result)
      for (const { functionName, ranges } of functions)
        if (places.test(`${url} ${functionName}`)) calls += ranges[0]?.count ?? 0
  })
  return calls
}

async function countCalls(places: RegExp, work: () => Promise<unknown>): Promise<number> {
  takeCalls(places)
  await work()
  return takeCalls(places)
}

const filter = { aggregateTypes: ['other'] }
/** The names are in order, so that sorting them takes linear time. */
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, index) => `r${10 + index}`)

/** Starts a node with this many readers of each kind. None of them wants a counter, and each process has a timer. */
async function startWith(world: World, count: number, { withQueries = false } = {}) {
  const names = namesOf(count)
  const node = await world.start('a', {
    partitions: 1,
    aggregates: [counter, { ...counter, type: 'other' }],
    queries: withQueries ? names.map(name => defineQuery({ name, filter, handle() {} })) : [],
    handlers: names.map((name, index) =>
      defineHandler({ name, filter, handle() {}, ...(index % 2 === 0 ? {} : { concurrency: 2 }) }),
    ),
    processes: names.map(name =>
      defineProcess({
        name,
        filter,
        emptyState: {},
        correlate: () => 'one',
        react: () => [after('1d', send('counter', 'late', { type: 'Add', data: { by: 1 } }))],
      }),
    ),
  })
  await node.execute('other', 'o', { type: 'Add', data: { by: 1 } })
  await world.advance(2000)
  return node
}

t.test('commits that nothing matches run no more code with more reactions and waiting consumers', async t => {
  const calls: number[] = []
  for (const count of [1, 8])
    await onVirtualTime(t, async world => {
      const node = await startWith(world, count)
      for (const name of namesOf(count)) await node.consumers.create(name, { filter, from: 'now' })
      const pulls = namesOf(count).map(name => node.consumers.pull(name, { timeoutMs: 5000 }))
      await world.advance(1500)
      const commit = async (): Promise<void> => {
        for (let sent = 0; sent < 20; sent += 1) {
          await add(node, 'c')
          await world.advance(15)
        }
      }
      // The first event of a kind asks each reader once.
      await add(node, 'c')
      await world.advance(15)
      calls.push(await countCalls(/\/src\/readers\/(reactions|handler|process|consumer)\//, commit))
      await node.execute('other', 'o', { type: 'Add', data: { by: 1 } })
      const sentMs = world.clock.now()
      for (const { events } of await Promise.all(pulls)) t.equal(events.length, 1)
      t.ok(world.clock.now() - sentMs < 100, 'a match wakes the waiting clients')
    })
  t.ok(calls[0] > 0)
  t.equal(calls[1], calls[0])
})

t.test('health checks, the status and what the dashboard polls grow linearly with the readers', async t => {
  const calls: Record<string, number[]> = {}
  for (const count of [4, 14, 24])
    await onVirtualTime(t, async world => {
      const node = await startWith(world, count, { withQueries: true })
      const { reactions } = world.partsOf('a')
      const last = { aggregate: { type: 'other', id: 'o' }, partition: 1, index: 1 }
      const works = {
        status: () => node.status(),
        failures: () => node.failures.list(),
        flow: () => node.flow(),
        async retention() {
          for (const { kind, name } of reactions.reads()) reactions.checkpointOf(kind, name, 1)
          await reactions.pendingWork(last)
        },
      }
      for (const [name, work] of Object.entries(works)) {
        calls[name] ??= []
        calls[name].push(await countCalls(/\/src\/(readers|diagnosis|features)\//, work))
      }
    })
  for (const [name, [few = 0, more = 0, most = 0]] of Object.entries(calls))
    t.ok(more > few && most - more <= 1.01 * (more - few), `${name}: ${few}, ${more} and ${most} calls`)
})

t.test('a handler file that loads starts its own cursors, and checks no other reaction', async t => {
  const place = createPlace(t)
  const fileOf = (name: string): string => `export default { name: '${name}', handle() {} }`
  place.write({ 'handlers/first.js': fileOf('first') })
  const other = defineProcess({
    name: 'other',
    filter,
    emptyState: {},
    correlate: () => 'one',
    react: () => [],
  })
  const node = await place.start({
    reload: true,
    processes: [other],
    aggregates: [counter, { ...counter, type: 'other' }],
  })
  const untilRunning = (name: string) =>
    eventually(async () => {
      const status = await reactionOf(node, name)
      return status?.state === 'running' && status.partitions === 2
    }, `${name} runs`)
  for (const name of ['first', 'other']) await untilRunning(name)
  const calls = await countCalls(/ processReactions$/, async () => {
    place.write({ 'handlers/second.js': fileOf('second') })
    await untilRunning('second')
  })
  t.equal(calls, 0)
})
