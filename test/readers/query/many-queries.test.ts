// Many queries on few cores: their threads start a few at a time, each with its own time to load, and see more events at a time.
import t from 'tap'
import type { ThreadEvents } from '../../../src/plugin/start-thread.ts'
import { createStartTurns } from '../../../src/plugin/start-turns.ts'
import { QuerySupervisor } from '../../../src/readers/query/host/query-supervisor.ts'
import { declarationOf, normalizeQuery } from '../../../src/readers/query/query-declaration.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import type { FromRunner, ToRunner } from '../../../src/readers/query/runner-messages.ts'
import { createHeadHistory } from '../../../src/time/head-history.ts'
import { WorkMeter } from '../../../src/time/work-meter.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'

/** Queries whose threads do what the test says, two of them at a time. */
function createQueries(count: number) {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  const turns = createStartTurns(2)
  /** Threads that have started and did not end, by name, in that order. */
  const threads = new Map<string, ThreadEvents<FromRunner>>()
  const queries = new Map<string, QuerySupervisor>()
  const heard: ToRunner[] = []
  const none = (): void => {}
  for (let number = 1; number <= count; number += 1) {
    const name = `q${number}`
    const query = new QuerySupervisor({
      name,
      file: `${name}.ts`,
      contentHash: 'hash',
      history: 'test',
      mayReadLog: false,
      count: () => count,
      turns,
      isServing: true,
      claim: () => ({ path: ':memory:', nextPath: null }),
      oldClosed: () => undefined,
      parkedAlongside: () => null,
      whyWithheld: () => null,
      isBeingRepaired: () => false,
      onChange: none,
      source,
      meter: new WorkMeter(clock),
      headHistory: createHeadHistory({ clock, heads: () => source.heads() }),
      clock,
      log: { debug: none, info: none, warn: none, error: none },
      limits: queryLimits,
      spawn(events) {
        threads.set(name, events)
        return {
          post: message => void heard.push(message),
          terminate() {
            threads.delete(name)
            events.onExit(null)
          },
        }
      },
    })
    queries.set(name, query)
    void query.start()
  }
  const open = (name: string): void => {
    const thread = threads.get(name)
    if (thread === undefined) throw new Error(`${name} has no thread; there are ${[...threads.keys()]}`)
    const declaration = declarationOf(normalizeQuery({ name, handle() {}, answer: { get: () => 0 } }))
    thread.onMessage({ type: 'loaded', declaration, code: null })
    thread.onMessage({
      type: 'opened',
      changedUpcasters: [],
      positions: [],
      note: null,
      hasNext: false,
      mark: null,
      parked: { failed: 0, held: 0 },
    })
    thread.onMessage({ type: 'idle' })
  }
  const stateOf = (name: string): string | undefined => queries.get(name)?.status().state
  /** One entry, and 10 ms. Returns the name of a query's messages about it. */
  const commit = async (restMs = 10): Promise<void> => {
    source.append(1, { id: 'a', events: [['CustomerDepositedCash', { amount: 1 }]] })
    await clock.advance(restMs)
  }
  return { clock, queries, threads, heard, open, stateOf, commit }
}

t.test('one begins when another has caught up, and its time to load begins then', async t => {
  const { clock, threads, open, stateOf } = createQueries(100)
  t.strictSame([...threads.keys()], ['q1', 'q2'])
  for (let number = 1; number <= 100; number += 1) {
    await clock.advance(1000)
    open(`q${number}`)
    t.equal(threads.size, Math.min(100, number + 2))
  }
  t.ok(clock.now() > 5 * queryLimits.loadMsMax, 'the last one has waited for longer than it may load')
  for (let number = 1; number <= 100; number += 1) t.equal(stateOf(`q${number}`), 'running')
})

t.test('those that do not load hold up the others for a moment, and are ended in their time', async t => {
  const { clock, threads, open, stateOf } = createQueries(4)
  await clock.advance(2999)
  t.strictSame([...threads.keys()], ['q1', 'q2'])
  await clock.advance(1)
  t.strictSame([...threads.keys()], ['q1', 'q2', 'q3', 'q4'])
  open('q3')
  open('q4')
  await clock.advance(queryLimits.loadMsMax)
  t.strictSame([...threads.keys()], ['q3', 'q4'])
  t.strictSame(['q1', 'q2', 'q3', 'q4'].map(stateOf), ['failed', 'failed', 'running', 'running'])
})

t.test('one that ends or is closed gives its turn to the next', async t => {
  const { queries, threads } = createQueries(5)
  await queries.get('q3')?.close()
  threads.get('q1')?.onExit({ message: 'its thread exited with code 1', stack: null })
  t.ok(threads.has('q4'))
  // It has its turn, and a moment to end.
  void queries.get('q2')?.close()
  t.ok(threads.has('q5'))
  t.notOk(threads.has('q3'), 'one that was closed while it waited never starts')
})

for (const [count, kind, events, batches] of [
  [2, 'recently asked', 50, 50],
  [2, 'unread', 50, 6],
  [60, 'unread', 100, 2],
] as const) {
  t.test(
    `${count} ${kind} queries get ${events} events, 10 ms apart, in ${batches} batches each`,
    async t => {
      const { clock, queries, threads, heard, open, commit } = createQueries(count)
      for (let number = 1; number <= count; number += 1) open(`q${number}`)
      await clock.advance(1000)
      heard.length = 0
      if (kind === 'recently asked') for (const query of queries.values()) await query.catchUp()
      for (let number = 1; number <= events; number += 1) {
        await commit()
        for (const thread of threads.values()) thread.onMessage({ type: 'idle' })
      }
      t.equal(heard.filter(({ type }) => type === 'heads').length, count * batches)
      if (count === 2) return

      heard.length = 0
      const after = new Map([[1, 101]])
      const asked = queries.get('q1')?.ask('get', {}, { timeoutMs: 1000, after })
      asked?.catch(() => {})
      await commit()
      t.match(heard, [{ type: 'heads', heads: [{ partition: 1, index: 101 }] }], 'only the asked query')
    },
  )
}

t.test('what comes within milliseconds is told together, after the first', async t => {
  const { clock, threads, heard, open, commit } = createQueries(1)
  open('q1')
  await clock.advance(1000)
  heard.length = 0
  for (let number = 1; number <= 5; number += 1) {
    await commit(1)
    threads.get('q1')?.onMessage({ type: 'idle' })
  }
  await clock.advance(100)
  t.match(heard, [{ heads: [{ index: 1 }] }, { heads: [{ index: 5 }] }])
  t.equal(heard.length, 2)
})
