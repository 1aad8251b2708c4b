// An upcast splits one stored event into several. Every reader gets each part once, also across restarts and after parking.

import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { type AnyAggregate, defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../../src/core/aggregate/command.ts'
import type { DomainEvent, EventEnvelope } from '../../../src/core/events/event.ts'
import { runningSource } from '../../../src/features/export/event-source.ts'
import { exportToStream } from '../../../src/features/export/run-export.ts'
import { checkExport, runImport } from '../../../src/features/export/run-import.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { createPlace, reactionOf } from '../../readers/reactions/on-a-node.ts'
import { eventually } from '../../support/eventually.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { readModelsOnDisk } from '../queries/read-models-on-disk.ts'

/** Yields the events that the command names. */
const definition = {
  type: 'order',
  emptyState: { seen: [] as readonly string[] },
  handle: (_: unknown, { data }: Command<'Do', readonly string[]>) =>
    data.map(type => ({ type, data: { amount: 7 } })),
  apply: ({ seen }: { seen: readonly string[] }, { type }: DomainEvent) => ({ seen: [...seen, type] }),
}
const before = defineAggregate({ ...definition, events: ['Opened', 'PaidAndShipped', 'Printed'] })
const now: AnyAggregate = defineAggregate({
  ...definition,
  events: ['Opened', 'Paid', 'Shipped'],
  upcast: {
    PaidAndShipped: {
      into: ['Paid', 'Shipped'],
      split: data => ['Paid', 'Shipped'].map(type => ({ type, data })),
    },
    Printed: { into: [] },
  },
})
const act = (node: GlynNode, id: string, events: readonly string[], options = {}) =>
  node.execute('order', id, { type: 'Do', data: events }, { timeoutMs: 60_000, ...options })

const filter = { aggregateTypes: ['order'], eventTypes: ['Paid', 'Shipped'] }
const lineOf = ({ id, type }: EventEnvelope): string => `${id} ${type}`

/** One reader of each kind. The handler records its events in `handled`. The handler and the process fail at the events in `bad`. */
function readers(handled: string[], bad: readonly string[] = [], aggregate: AnyAggregate = now) {
  const isOld = aggregate === before
  const filter = { aggregateTypes: ['order'], eventTypes: isOld ? ['PaidAndShipped'] : ['Paid', 'Shipped'] }
  return {
    aggregates: [aggregate],
    handlers: [
      defineHandler({
        name: 'post',
        filter,
        startFrom: 'beginning',
        onError: 'park',
        attempts: 1,
        handle(event, { idempotencyKey }) {
          if (bad.includes(event.id)) throw new Error('no stamps')
          handled.push(`${lineOf(event)} ${idempotencyKey}`)
        },
      }),
    ],
    processes: [
      defineProcess({
        name: 'accounts',
        filter,
        startFrom: 'beginning',
        emptyState: [] as readonly string[],
        attempts: 1,
        correlate: event => event.aggregate.id,
        react(state, event) {
          if (isOld && bad.includes(event.id)) throw new Error('no such account')
          return { state: [...state, lineOf(event)] }
        },
      }),
    ],
    queries: [
      defineQuery({
        name: 'lines',
        filter,
        init: db => void db.exec('create table if not exists lines (line text)'),
        handle(_, events, { db }) {
          for (const event of events) db.prepare('insert into lines values (?)').run(lineOf(event))
        },
        answer: { all: db => db.prepare('select line from lines order by rowid').pluck().all() as string[] },
      }),
    ],
  }
}

const partsOf = (id: string, sequences: readonly number[]): readonly string[] =>
  sequences.flatMap(n => [`order/${id}/${n} Paid`, `order/${id}/${n}#2 Shipped`])
const of = (id: string, lines: readonly string[]): readonly string[] =>
  lines.filter(line => line.startsWith(`order/${id}/`))
const linesOf = (node: GlynNode) => node.query('lines', 'all', {}) as Promise<string[]>
const accountOf = async (node: GlynNode, id: string) =>
  ((await node.loadAggregate('glyn.process.accounts', id)).state as { state: readonly string[] }).state

t.test('each reader gets each part once, across a restart between the parts', t =>
  onVirtualTime(t, async world => {
    const handled: string[] = []
    const first = await world.start('a', { aggregates: [before], partitions: 1 })
    const events = ['Opened', 'PaidAndShipped', 'Printed', 'PaidAndShipped']
    for (const id of ['a', 'b']) await act(first, id, events)
    await world.stop('a')

    const ports = readModelsOnDisk(t)
    const second = await world.start('a', { ...readers(handled, ['order/a/2#2']), partitions: 1 }, {}, ports)
    await second.consumers.create('mail', { from: 'start', filter })
    await world.until(async () => (await linesOf(second)).length === 8, 'the query has all')
    t.same(await linesOf(second), [...partsOf('a', [2, 4]), ...partsOf('b', [2, 4])])
    for (const id of ['a', 'b']) {
      await world.until(async () => (await accountOf(second, id)).length === 4, 'the process has all')
      t.same(await accountOf(second, id), partsOf(id, [2, 4]))
    }
    const { state, sequence } = await second.loadAggregate('order', 'a')
    t.same(
      { state, sequence },
      { state: { seen: ['Opened', 'Paid', 'Shipped', 'Paid', 'Shipped'] }, sequence: 4 },
    )
    await t.rejects(act(second, 'a', ['Opened'], { expectedSequence: 5 }), { code: 'SEQUENCE_CONFLICT' })
    await act(second, 'a', ['Opened'], { expectedSequence: 4 })

    // The handler has put one part aside, and what comes after it in its aggregate.
    await world.until(async () => (await second.handlers.parked('post')).length === 1, 'a part is parked')
    t.match(await second.handlers.parked('post'), [{ event: 'order/a/2#2', type: 'Shipped', sequence: 2 }])
    await world.until(() => of('b', handled).length === 4, 'others go on')
    t.same(of('a', handled), ['order/a/2 Paid post:order/a/2'])

    // A program has done the first part only.
    const pulled = await second.consumers.pull('mail', { max: 1 })
    t.same(pulled.events.map(lineOf), partsOf('a', [2, 4]), 'the events of one command come together')
    await second.consumers.ack('mail', pulled.lease ?? '', { through: 'order/a/2' })
    await second.consumers.nack('mail', pulled.lease ?? '', { event: 'order/a/2#2' })
    const rest = await second.consumers.pull('mail', { max: 1 })
    t.same(rest.events.map(lineOf), partsOf('a', [2, 4]).slice(1))
    await second.consumers.nack('mail', rest.lease ?? '', { event: 'order/a/4' })
    const last = await second.consumers.pull('mail', { max: 1 })
    t.same(last.events.map(lineOf), partsOf('a', [4]), 'the later part is done, too')
    await second.consumers.ack('mail', last.lease ?? '')
    await world.stop('a')

    const third = await world.start('a', { ...readers(handled), partitions: 1 }, {}, ports)
    await act(third, 'b', ['Paid'])
    t.match(await third.handlers.retryParked('post', { of: 'order/a/2#2' }), { handled: 1 })
    await world.until(() => handled.length === 9, 'the parked part, and what was held back')
    t.same(
      handled.toSorted(),
      [...partsOf('a', [2, 4]), ...partsOf('b', [2, 4]), 'order/b/5 Paid']
        .map(line => `${line} post:${line.split(' ')[0]}`)
        .toSorted(),
    )
    t.same(
      of('a', handled).map(line => line.split(' ')[0]),
      ['order/a/2', 'order/a/2#2', 'order/a/4', 'order/a/4#2'],
      'in order',
    )
    await world.until(async () => (await linesOf(third)).length === 9, 'the query goes on')
    t.same((await linesOf(third)).at(-1), 'order/b/5 Paid')
    await world.until(async () => (await accountOf(third, 'b')).length === 5, 'the process goes on')
    t.same(await accountOf(third, 'a'), partsOf('a', [2, 4]))
    const others = await third.consumers.pull('mail', { max: 100 })
    t.same(others.events.map(lineOf), [...partsOf('b', [2, 4]), 'order/b/5 Paid'])
  }),
)

t.test('an event that was parked whole is retried as its parts', t =>
  onVirtualTime(t, async world => {
    const handled: string[] = []
    const first = await world.start('a', { ...readers(handled, ['order/a/1'], before), partitions: 1 })
    for (const events of [['PaidAndShipped'], ['PaidAndShipped', 'Opened']]) await act(first, 'a', events)
    await world.until(async () => (await first.handlers.parked('post')).length === 1, 'the handler fails')
    await world.until(
      async () => (await first.processes.refused('accounts')).length === 1,
      'the process fails',
    )
    t.same(handled, [])
    await world.stop('a')

    const second = await world.start('a', { ...readers(handled), partitions: 1 })
    t.match(await second.handlers.retryParked('post', { all: true }), { handled: 1 })
    await world.until(() => handled.length === 4, 'the handler gets all parts')
    t.same(
      handled.map(line => line.split(' post:')[0]),
      partsOf('a', [1, 2]),
    )
    await world.until(
      async () => (await accountOf(second, 'a')).length === 4,
      'and so does the process, which is told again when its code comes anew',
    )
    await world.until(
      async () => (await second.processes.refused('accounts')).length === 0,
      'nothing is left',
    )
    t.same(await accountOf(second, 'a'), partsOf('a', [1, 2]))
  }),
)

t.test('a subscription resumes after each part', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [now], partitions: 1 })
    await act(node, 'a', ['PaidAndShipped', 'Printed', 'PaidAndShipped'])
    await act(node, 'a', ['PaidAndShipped', 'Opened'])
    const read = async (from: string, upcast = true) => {
      const found: (readonly [line: string, place: string])[] = []
      for await (const { events, places } of node.subscribe({ from, until: 'now', upcast }).batches?.() ?? [])
        for (const [at, event] of events.entries()) found.push([lineOf(event), places[at] ?? ''])
      return found
    }
    const all = await read('start')
    const lines = all.map(([line]) => line)
    t.same(lines, [...partsOf('a', [1, 3, 4]), 'order/a/5 Opened'])
    for (const [at, [line, from]] of all.entries())
      t.same(
        (await read(from)).map(([one]) => one),
        lines.slice(at + 1),
        `${line}: ${from}`,
      )
    t.equal((await read('start', false)).length, 5, 'as they are stored')

    const written: string[] = []
    const { signal } = new AbortController()
    await exportToStream(await runningSource(node, { upcast: true }), async text => void written.push(text), {
      format: 'ndjson',
      from: '',
      types: null,
      signal,
    })
    const file = async function* () {
      yield written.join('')
    }
    t.match(
      await checkExport(file(), 'now.ndjson', { signal }),
      { events: 7, commands: 2 },
      'it proves itself',
    )
    await t.rejects(runImport(file(), 'now.ndjson', node, { signal, timeoutMs: 1000 }), {
      code: 'INVALID_ARGUMENT',
      message:
        /now\.ndjson, line 2: order\/a\/1#2 does not follow .*\. Export the history again without --upcast/,
    })
  }),
)

t.test('held events are found after events that an upcast drops', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [now], partitions: 1 })
    await node.consumers.create('mail', { from: 'start', maxAttempts: 1 })
    for (const event of ['Opened', 'Printed', 'Printed', 'Opened']) await act(node, 'a', [event])
    const pull = async (timeoutMs = 60_000) => await node.consumers.pull('mail', { max: 1, timeoutMs })
    const failed = await pull()
    await node.consumers.nack('mail', failed.lease ?? '', { event: 'order/a/1', error: 'no ink' })
    t.same((await pull(200)).events, [], 'all that comes after it in its aggregate waits')
    await node.consumers.retryParked('mail', { all: true })
    for (const line of ['order/a/1 Opened', 'order/a/4 Opened']) {
      const { events, lease } = await pull()
      t.same(events.map(lineOf), [line])
      await node.consumers.ack('mail', lease ?? '')
    }
  }),
)

// The subject is a file that fails to load, so this test runs on the real clock.
t.test('old events wait while the file with their upcast fails to load', { timeout: 120_000 }, async t => {
  const place = createPlace(t)
  const handled: string[] = []
  const first = await place.start({ aggregates: [before], partitions: 1 })
  await act(first, 'a', ['Opened', 'PaidAndShipped'])
  await first.close()
  const { handlers, processes } = readers(handled)
  const start = async (into: string) => {
    const split = `data => ['Paid', 'Shipped'].map(type => ({ type, data }))`
    const upcast = `{ PaidAndShipped: { into: ['${into}', 'Shipped'], split: ${split} } }`
    const text = `{ type: 'order', emptyState: 0, events: ['Opened', 'Paid', 'Shipped'], upcast: ${upcast}, handle: () => [], apply: () => 0 }`
    place.write({ 'aggregates/order.ts': `export default ${text}` })
    return await place.start({ aggregates: [], handlers, processes, partitions: 1 })
  }
  const second = await start('Pai')
  for (const name of ['post', 'accounts'])
    await eventually(async () => {
      const { lastError } = (await reactionOf(second, name)) ?? {}
      return /Opened of order .*order\.ts: .*upcast\.PaidAndShipped\.into is "Pai"/.test(
        lastError?.message ?? '',
      )
    }, `${name} says why it waits`)
  await second.consumers.create('mail', { from: 'start', filter })
  const early: unknown[] = []
  let message: string | undefined
  await eventually(async () => {
    early.push(...(await second.consumers.pull('mail', { timeoutMs: 500 })).events)
    message = (await second.consumers.list()).find(({ name }) => name === 'mail')?.lastError?.message
    return message !== undefined
  }, 'the consumer says why it waits')
  t.same(early, [])
  t.match(message, /Opened of order .* is "Pai"/)
  await second.close()
  const third = await start('Paid')
  await eventually(() => handled.length === 2, 'the handler gets them')
  await eventually(async () => (await accountOf(third, 'a')).length === 2, 'and so does the process')
  t.same(await accountOf(third, 'a'), partsOf('a', [2]))
  const pulled = await third.consumers.pull('mail', { timeoutMs: 60_000 })
  t.same(pulled.events.map(lineOf), partsOf('a', [2]), 'and a program')
})
