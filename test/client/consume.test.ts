// The program of a consumer: what it says to the cluster, and when it gives up.
import t from 'tap'
import type { ConsumersApi, PulledEvents } from '../../src/api/readers/consumers-api.ts'
import { consumeEvents } from '../../src/client/consume.ts'
import { GlynError } from '../../src/core/errors.ts'
import type { EventEnvelope } from '../../src/core/events/event.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { pause, withHardDeadline } from '../../src/time/waiting.ts'
import { counter } from '../support/counter.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const events = ['thing/a/1', 'thing/a/2'].map(id => ({ id, metadata: {} }) as unknown as EventEnvelope)
const pulled: PulledEvents = { lease: '1.1.1.1', leaseMs: 30_000, attempt: 1, events }

t.test('a cluster that cannot be reached for a moment after long work is asked again', async t => {
  let passedMs = 0
  t.intercept(systemClock, 'now', { value: () => performance.now() + passedMs })
  const stop = new AbortController()
  const answers = [
    async () => pulled,
    () => Promise.reject(new GlynError('UNAVAILABLE', 'no leader')),
    async () => {
      stop.abort()
      return { ...pulled, lease: null, events: [] }
    },
  ]
  const consumers = { pull: () => answers.shift()?.(), ack: async () => {} } as unknown as ConsumersApi
  const failures: unknown[] = []
  const handle = (): void => {
    passedMs += 40_000
  }
  const onError = (error: unknown): void => void failures.push(error)
  await consumeEvents(consumers, 'mail', handle, { signal: stop.signal, onError })
  t.match(failures, [{ code: 'UNAVAILABLE' }])
  t.equal(answers.length, 0)
})

t.test('nothing is said about a lease after its last acknowledgement', async t => {
  const { after } = systemClock
  t.intercept(systemClock, 'after', {
    value: (delayMs: number, action: () => void) => after(delayMs === 5000 ? 5 : delayMs, action),
  })
  const stop = new AbortController()
  const said: string[] = []
  const consumers = {
    pull: async () => pulled,
    extend: async () => void said.push('extend'),
    async ack() {
      said.push('ack')
      stop.abort()
      await new Promise(resolve => setTimeout(resolve, 50))
    },
  } as unknown as ConsumersApi
  await consumeEvents(consumers, 'mail', () => {}, { signal: stop.signal })
  await new Promise(resolve => setTimeout(resolve, 20))
  t.strictSame(said, ['ack'])
})

/** Starts a client whose responses take 200 ms to arrive. An abort discards the response, as a closed socket does. */
async function startDistantClient(world: World) {
  const node = await world.start('a', { aggregates: [counter] })
  await node.consumers.create('mail', { maxAttempts: 1 })
  const { clock } = world
  const pull: ConsumersApi['pull'] = (name, options) =>
    withHardDeadline(
      clock,
      60_000,
      async () => {
        const response = await node.consumers.pull(name, options)
        await pause(clock, 200)
        return response
      },
      { late: () => new Error('no response'), outer: options?.signal },
    )
  const stop = new AbortController()
  const handled: string[] = []
  const working = consumeEvents(
    { ...node.consumers, pull },
    'mail',
    event => void handled.push(event.id),
    { signal: stop.signal },
    { clock, random: () => 0 },
  )
  return {
    node,
    handled,
    /** Returns how many milliseconds the stop took. */
    async stop(): Promise<number> {
      const startedMs = clock.now()
      stop.abort()
      await working
      return clock.now() - startedMs
    },
  }
}

t.test('a stop releases the lease that is on its way, so another client gets the event at once', t =>
  onVirtualTime(t, async world => {
    const { node, handled, stop } = await startDistantClient(world)
    await node.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
    await world.advance(100)
    t.match(await node.consumers.list(), [{ leased: 1 }], 'the response has not arrived')
    await stop()
    t.strictSame(handled, [])
    t.match(await node.consumers.pull('mail', { timeoutMs: 100 }), {
      attempt: 1,
      events: [{ id: 'counter/a/1' }],
    })
  }),
)

for (const [idleMs, stopMs] of [
  [300, 700],
  [5000, 1],
] as const)
  t.test(`a client that has waited ${idleMs} ms for events stops within ${stopMs} ms`, t =>
    onVirtualTime(t, async world => {
      const { stop } = await startDistantClient(world)
      await world.advance(idleMs)
      t.ok((await stop()) <= stopMs)
    }),
  )

t.test('a function that never awaits does not block the renewal of its lease, nor a stop', async t => {
  let nowMs = 0
  const clock = { ...systemClock, now: () => nowMs }
  const batch = Array.from({ length: 100 }, (_, index) => ({ id: `thing/a/${index + 1}`, metadata: {} }))
  const stop = new AbortController()
  const said: string[] = []
  const consumers = {
    pull: async () => ({ ...pulled, events: batch }),
    async ack(_name, _lease, { through = 'all' } = {}) {
      // A request needs several turns of the event loop.
      for (let turns = 0; turns < 3; turns += 1) await new Promise(setImmediate)
      said.push(`ack ${through} at ${nowMs}`)
    },
    nack: async (_name, _lease, { event }) => void said.push(`release ${event}`),
  } as unknown as ConsumersApi
  const handle = (): void => {
    nowMs += 1000
    if (nowMs === 12_000) setImmediate(() => stop.abort())
  }
  await consumeEvents(consumers, 'mail', handle, { signal: stop.signal }, { clock, random: () => 0 })
  t.strictSame(said, ['ack thing/a/5 at 5000', 'ack thing/a/10 at 10000', 'release thing/a/13'])
})
