// Failed calls: retries, permanent errors, giving up, and what an operator can do.
import t from 'tap'
import { describeWork } from '../../../src/api/readers/describe-calls.ts'
import { defineActivity, defineHandler, PermanentError, RetryAfterError, send } from '../../../src/index.ts'
import { readmit } from '../../../src/readers/reactions/concurrent/lane-turn.ts'
import { createCallGate } from '../../../src/readers/reactions/lane/call-gate.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  charge,
  hang,
  ids,
  pay,
  payAll,
  problemsOf,
  record,
  recordUnknown,
  seenBy,
  startShop,
  statusOf,
  untilSeen,
} from './orders.ts'

const untilParked = (world, node, count = 1, name = 'charge') =>
  world.until(async () => (await statusOf(node, name)).parked === count, `${count} events are parked`)

t.test('no call starts after giveUpAfter, and the activity gives up timeoutMs later', t =>
  onVirtualTime(t, async world => {
    const startedMs = []
    const reasons = []
    const activity = charge({
      giveUpAfter: '10s',
      timeoutMs: 5000,
      handle() {
        startedMs.push(world.clock.wallTime())
        throw new Error('the provider is down')
      },
      onGiveUp: (event, reason) => reasons.push(reason) && recordUnknown(event, reason),
    })
    const node = await startShop(world, activity)
    await pay(node, 'o1')
    await world.advance(6000)
    t.match(await problemsOf(node), /activity charge is retrying failed events.*the provider is down/)
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Unknown expired'])
    const [paidMs, gaveUpMs] = (await node.loadEvents('order', 'o1')).map(({ time }) => Date.parse(time))
    t.ok(startedMs.length > 3 && startedMs.at(-1) <= paidMs + 10_000)
    t.ok(gaveUpMs >= paidMs + 15_000 && gaveUpMs < paidMs + 16_000, `gave up after ${gaveUpMs - paidMs} ms`)
    t.same(reasons, [{ code: 'expired', message: 'the provider is down' }])
    t.match((await node.story('order/o1')).boxes[1], {
      kind: 'step',
      reason: /outcome of its calls is unknown/,
    })
    t.same(await node.handlers.parked('charge'), [])
  }),
)

for (const [wait, limit] of [
  ['a slot', { concurrency: 1 }],
  ['the rate limit', { rateLimit: '15/m' }],
])
  t.test(`the deadline is checked after the wait for ${wait}`, t =>
    onVirtualTime(t, async world => {
      const called = []
      async function handle({ aggregate }) {
        called.push(aggregate.id)
        await world.advance(4000)
        return record(aggregate.id)
      }
      const options = { giveUpAfter: '3s', timeoutMs: 5000, onGiveUp: recordUnknown }
      const node = await startShop(world, charge({ ...options, ...limit, handle }))
      await payAll(node, ['o1', 'o2'])
      t.same(await untilSeen(world, node, 'o2', 2), ['Pay', 'Unknown expired'])
      t.same(await seenBy(node, 'o1'), ['Pay', 'Record'], 'a call that started in time keeps its result')
      t.same(called, ['o1'])
    }),
  )

t.test('a call that is repeated after a thread crash waits for the rate limit only until its deadline', t =>
  onVirtualTime(t, async ({ clock, advance }) => {
    const gate = createCallGate({ clock, concurrency: () => 1, perSecond: () => 1 / 3600 })
    const halt = new AbortController().signal
    await gate.enter(halt, { isRetry: false })
    let isWaiting = true
    void readmit(gate, halt, undefined, clock.wallTime() + 3000).then(() => {
      isWaiting = false
    })
    await advance(2900)
    t.ok(isWaiting)
    await advance(300)
    t.notOk(isWaiting)
  }),
)

t.test("a manual retry of last week's parked event gives up without a call", t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const handle = () => Promise.reject(new Error(`failure ${++calls}`))
    const options = { onError: 'park', attempts: 2, giveUpAfter: '20h', onGiveUp: recordUnknown }
    const node = await startShop(world, charge({ ...options, handle }))
    await pay(node, 'o1')
    await untilParked(world, node)
    t.match(await node.handlers.parked('charge'), [
      { event: 'order/o1/1', attempts: 2, message: 'failure 2', state: 'parked' },
    ])
    world.turnCalendar(7 * 86_400_000)
    await node.handlers.retryParked('charge', { all: true })
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Unknown expired'])
    t.equal(calls, 2)
  }),
)

t.test('a permanent error records the result of onGiveUp, and an onGiveUp that throws parks the event', t =>
  onVirtualTime(t, async world => {
    const called = []
    let isBroken = true
    const activity = charge({
      handle: ({ aggregate }) => called.push(aggregate.id) && Promise.reject(new PermanentError('declined')),
      onGiveUp({ aggregate }, { code, message }) {
        if (aggregate.id === 'o2' && isBroken) throw new Error('a bug')
        return record(aggregate.id, `${code} ${message}`)
      },
    })
    const node = await startShop(world, activity)
    await payAll(node, ['o1', 'o2'])
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Record permanent declined'])
    await untilParked(world, node)
    t.match(await node.handlers.parked('charge'), [
      { event: 'order/o2/1', message: /onGiveUp failed.*a bug/ },
    ])
    await node.handlers.dropParked('charge', { of: 'o2' })
    await untilParked(world, node)
    t.same(await seenBy(node, 'o2'), ['Pay'], 'it is not dropped without a result')
    isBroken = false
    await node.handlers.dropParked('charge', { of: 'o2' })
    t.match(await untilSeen(world, node, 'o2', 2), ['Pay', /^Record dropped/])
    t.same(called, ['o1', 'o2'])
  }),
)

t.test('without onGiveUp a permanent error parks the event, and later events follow once it is dropped', t =>
  onVirtualTime(t, async world => {
    const activity = charge({
      handle: ({ sequence }) =>
        sequence === 1 ? Promise.reject(new PermanentError('declined')) : record('ledger', sequence),
    })
    let node = await startShop(world, activity)
    await pay(node, 'o1')
    await pay(node, 'o1')
    await untilParked(world, node)
    await world.stop('a')
    node = await startShop(world, activity)
    await pay(node, 'o1')
    await world.advance(2000)
    t.same(await seenBy(node, 'ledger'), [])
    t.same(await node.handlers.dropParked('charge', { all: true }), { handled: 1 })
    t.same(await untilSeen(world, node, 'ledger', 2), ['Record 2', 'Record 3'])
    t.same(await node.handlers.parked('charge'), [])
  }),
)

t.test('RetryAfterError chooses the time of the retry, which survives a crash', t =>
  onVirtualTime(t, async world => {
    const startedMs = []
    const whens = [
      () => '3s',
      () => '2',
      () => new Date(world.clock.wallTime() + 1000),
      () => null,
      () => '20',
    ]
    function handle() {
      const when = whens[startedMs.length]
      startedMs.push(world.clock.wallTime())
      if (when !== undefined) throw new RetryAfterError(when(), 'rate limited')
      return record('o1')
    }
    let node = await startShop(world, charge({ handle }))
    await pay(node, 'o1')
    await world.until(() => startedMs.length === 5, 'the fifth call')
    await world.advance(500)
    t.match(await node.handlers.parked('charge'), [
      { state: 'retrying', message: 'rate limited', attempts: 5 },
    ])
    world.kill('a')
    node = await startShop(world, charge({ handle }))
    await untilSeen(world, node, 'o1', 2)
    t.same(
      startedMs.slice(1).map((ms, at) => Math.round((ms - startedMs[at]) / 200) / 5),
      [3, 2, 1, 0.8, 20],
    )
  }),
)

t.test('a long Retry-After does not postpone giving up, and an operator can end it', t =>
  onVirtualTime(t, async world => {
    const later = () => new Date(world.clock.wallTime() + 3_600_000).toUTCString()
    const handle = ({ aggregate }, { attempt }) =>
      attempt === 1 ? Promise.reject(new RetryAfterError(later())) : record(aggregate.id)
    const node = await startShop(
      world,
      charge({ handle, giveUpAfter: '5s', timeoutMs: 1000, onGiveUp: recordUnknown }),
    )
    await payAll(node, ['o1', 'o2'])
    await world.advance(2000)
    await node.handlers.retryParked('charge', { of: 'o1' })
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Record'])
    t.same(await untilSeen(world, node, 'o2', 2, { withinMs: 5000 }), ['Pay', 'Unknown expired'])
  }),
)

t.test('a call that times out is aborted and retried, and an operator can park it', t =>
  onVirtualTime(t, async world => {
    const signals = []
    const node = await startShop(
      world,
      charge({ timeoutMs: 500, handle: (_, { signal }) => signals.push(signal) && hang() }),
    )
    await pay(node, 'o1')
    await world.until(() => signals.length === 2, 'the second call', { everyMs: 50 })
    t.ok(signals[0].aborted)
    t.match(await node.failures.list(), {
      owners: [{ failures: [{ state: 'failing', message: /within 500 ms/ }] }],
    })
    t.match(await node.failures.park({ kind: 'handler', name: 'charge', of: 'o1' }), { handled: 1 })
    await untilParked(world, node)
    await world.advance(3000)
    t.equal(signals.length, 2)
  }),
)

t.test('an unusable result parks the event instead of repeating the call', t =>
  onVirtualTime(t, async world => {
    const results = [
      [{ type: 'Record' }, /handle returned .*Record.*; allowed: send/],
      [send('order', 'o', { type: 'Record', data: { cents: 1n } }), /invalid command/],
      [{ commands: [], cursor: 5 }, /the cursor 5; allowed: a string/],
      [{ commands: [], cursor: 'same' }, /its pages would never end/],
      [record('o', 'x'.repeat(1024 * 1024)), /allowed: 1048576 bytes. Return them in pages/],
    ]
    let calls = 0
    const node = await startShop(
      world,
      charge({ handle: ({ aggregate }) => ++calls && results[aggregate.id][0] }),
    )
    await payAll(node, ids(5, ''))
    await untilParked(world, node, 5)
    for (const { aggregate, message } of await node.handlers.parked('charge'))
      t.match(message, results[aggregate.id][1])
    t.equal(calls, 6)
  }),
)

t.test('a plain handler can use both errors, and its return value is ignored', t =>
  onVirtualTime(t, async world => {
    const startedMs = []
    const handler = defineHandler({
      name: 'charge',
      handle({ aggregate }, { attempt }) {
        if (aggregate.id === 'bad') throw new PermanentError('declined')
        startedMs.push(world.clock.now())
        if (attempt === 1) throw new RetryAfterError('3s')
        return record('o1')
      },
    })
    const node = await startShop(world, handler)
    await payAll(node, ['bad', 'o1'])
    await world.advance(5000)
    t.match(await node.handlers.parked('charge'), [{ event: 'order/bad/1', attempts: 1 }])
    t.same([startedMs.length, Math.round(startedMs[1] - startedMs[0])], [2, 3000])
    t.same(await seenBy(node, 'o1'), ['Pay'])
  }),
)

t.test('a definition that could lose an event is refused', async t => {
  const giveUp = { giveUpAfter: '1h', onGiveUp() {} }
  const refused = [
    [{ version: 2 }, /activity: version is 2/],
    [{ onError: 'skip' }, /onError is "skip"; allowed: retry, park/],
    [{ onError: 'stop' }, /onError is "stop"/],
    [{ giveUpAfter: '1h' }, /onGiveUp is .*giveUpAfter needs/],
    [{ ...giveUp, backfill: true }, /backfill is true/],
    [{ ...giveUp, startFrom: 'beginning' }, /startFrom is "beginning"/],
    [{ ...giveUp, giveUpAfter: 60 }, /giveUpAfter is 60; allowed: a duration/],
    [{ rejected: true }, /rejected is true/],
    [{ concurrency: 0 }, /concurrency is 0/],
    [{ rateLimit: 100 }, /rateLimit is 100; allowed: .*'100\/s'/],
  ]
  for (const [options, message] of refused)
    t.throws(() => charge(options), { code: 'INVALID_ARGUMENT', message })
  t.throws(() => defineActivity(() => {}), { message: /activity: the definition/ })
  t.throws(() => defineHandler({ name: 'a', handle() {}, rateLimit: '0/s' }), {
    message: /handler: rateLimit/,
  })
})

t.test(
  'a retry that waits for the rate limit behind a new event gives up on time, and status says why it waits',
  t =>
    onVirtualTime(t, async world => {
      const activity = charge({
        rateLimit: '3/m',
        timeoutMs: 4000,
        giveUpAfter: '30s',
        handle: () => Promise.reject(new Error('down')),
        onGiveUp: recordUnknown,
      })
      const node = await startShop(world, activity)
      await pay(node, 'old')
      // Its retry has had the turn at 20 s, so the turn at 40 s belongs to the new event.
      await world.advance(22_000)
      await pay(node, 'new')
      await world.advance(10_000)
      const status = await statusOf(node)
      t.strictSame(status.waits, { 'giving-up': 1, 'rate-limit': 1 })
      t.match(describeWork(status, 0).join(), /1 event waiting for onGiveUp, because giveUpAfter has passed/)
      await world.advance(3000)
      t.same(await seenBy(node, 'old'), ['Pay', 'Unknown expired'])
    }),
)

t.test('an activity with attempts and onGiveUp gives up right after its last attempt', t =>
  onVirtualTime(t, async world => {
    const calls: number[] = []
    const reasons = []
    const activity = charge({
      attempts: 5,
      handle(_, { attempt }) {
        calls.push(attempt)
        throw attempt < 5 ? new Error('down') : new RetryAfterError('1h', 'still down')
      },
      onGiveUp: (event, reason) => reasons.push(reason) && recordUnknown(event, reason),
    })
    const node = await startShop(world, activity)
    await pay(node, 'o1')
    await world.advance(3000)
    t.same(await seenBy(node, 'o1'), ['Pay', 'Unknown exhausted'])
    t.same([calls, reasons], [[1, 2, 3, 4, 5], [{ code: 'exhausted', message: 'still down' }]])
    t.match((await node.story('order/o1')).boxes[1], { reason: /all attempts have failed/ })
    t.same(await node.handlers.parked('charge'), [])
  }),
)

t.test("attempts needs onGiveUp, and with onError: 'park' it parks instead", t =>
  onVirtualTime(t, async world => {
    t.throws(() => charge({ attempts: 5 }), { message: /only with onGiveUp or onError: 'park'/ })
    const handle = () => Promise.reject(new Error('down'))
    const node = await startShop(
      world,
      charge({ attempts: 2, onError: 'park', handle, onGiveUp: recordUnknown }),
    )
    await pay(node, 'o1')
    await untilParked(world, node)
    t.same(await seenBy(node, 'o1'), ['Pay'])
  }),
)

t.test('giveUpAfter may be a Temporal.Duration, and a command may be conditional', t =>
  onVirtualTime(t, async world => {
    const activity = charge({
      giveUpAfter: Temporal.Duration.from({ seconds: 2 }),
      timeoutMs: 1000,
      handle: hang,
      onGiveUp: (event, reason) => [reason.code === 'dropped' && record('o1'), recordUnknown(event, reason)],
    })
    const node = await startShop(world, activity)
    await pay(node, 'o1')
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Unknown expired'])
  }),
)
