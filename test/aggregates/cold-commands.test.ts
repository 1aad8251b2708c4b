// Commands to aggregates that are not in memory share one entry of the guard, and nobody sees a half-loaded state.
import t, { type Test } from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createCodeGuard } from '../../src/time/code-guard.ts'
import { counterAggregate, partition, startSingleHost } from './single-host.ts'
import { turnClock } from './turn-clock.ts'

const ids = Array.from({ length: 16 }, (_, number) => `c-${number}`)

/** Each counter has the events 1, 2 and 3, and is not in memory. */
async function startCold(t: Test, options = {}) {
  const counts = { entries: 0 }
  const watchdog = {
    enter(work) {
      counts.entries += 1
      work()
      return true
    },
    begin() {},
    end: () => 0,
  }
  const codeGuard = createCodeGuard({ watchdog, limitMs: 1000, clock: turnClock, log: silentLog })
  const single = await startSingleHost({ codeGuard, ...options })
  t.teardown(single.stop)
  for (const by of [1, 2, 3]) await Promise.all(ids.map(id => single.add(id, by)))
  for (const id of ids) single.host.forget({ type: 'counter', id })
  counts.entries = 0
  return { ...single, counts }
}

t.test('the replays and decisions of a group enter the guard once', async t => {
  const { add, load, counts } = await startCold(t)
  await Promise.all(ids.map(id => add(id, -6)))
  t.equal(counts.entries, 1)
  t.match(await load('c-7'), { state: { total: 0 }, sequence: 4 })
})

for (const [utilization, entries] of [
  [0.1, 8],
  [0.9, 2],
])
  t.test(`at a utilization of ${utilization}, eight requests of one turn make ${entries} groups`, async t => {
    const { add, counts } = await startCold(t, { clock: { ...turnClock, utilization: () => utilization } })
    const inOwnCallback = by => new Promise(resolve => setImmediate(() => resolve(add('c-0', by))))
    const outcomes = await Promise.all([1, 2, 3, 4, 5, 6, 7, 8].map(inOwnCallback))
    t.equal(counts.entries, entries)
    t.same(
      outcomes.map(({ sequence }) => sequence),
      [4, 5, 6, 7, 8, 9, 10, 11],
    )
  })

t.test('a read between two commands finishes the load, which keeps their order', async t => {
  const { add, host } = await startCold(t)
  const sequenceOf = () => host.sequenceOf(partition, { type: 'counter', id: 'c-0' })
  const [first, sequence, second] = await Promise.all([add('c-0', 4), sequenceOf(), add('c-0', -10)])
  t.match([first, second], [{ sequence: 4 }, { sequence: 5 }])
  t.ok(sequence >= 3, `the read found sequence ${sequence}`)
})

t.test('a replay that throws quarantines its aggregate for all who wait, and no other', async t => {
  const counter = counterAggregate()
  let failures = 0
  const aggregate = {
    ...counter,
    apply(state, event) {
      if (event.data.by === 2 && failures-- > 0) throw new Error('cannot read it')
      return counter.apply(state, event)
    },
  }
  const { add, load } = await startCold(t, { aggregate })
  const refused = { reason: { code: 'AGGREGATE_QUARANTINED', details: { sequence: 2 } } }
  failures = 1
  t.match(await Promise.allSettled([add('c-0', 1), add('c-0', 1), add('c-1', -6)]), [
    refused,
    refused,
    { value: { sequence: 4 } },
  ])
  failures = 1
  t.match(await Promise.allSettled([add('c-2', 1), load('c-2'), load('c-2')]), [refused, refused, refused])
})

t.test('a state that is discarded before its replay is loaded again', async t => {
  const { add, host } = await startCold(t)
  const adding = add('c-0', -6)
  host.forgetKeysOf([{ type: 'counter', id: 'c-0' }])
  t.match(await adding, { sequence: 4 })
})
