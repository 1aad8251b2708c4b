// A wrong upcast causes dead letters. After it is corrected, a retry must deliver the output of the corrected one.
import t from 'tap'
import { defineAggregate, defineHandler, defineProcess, defineQuery } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

type Upcast = (data: { readonly euros: string }) => unknown
type Paid = { readonly type: 'Paid'; readonly data: { readonly cents: number | null } }

const ignoresComma: Upcast = ({ euros }) => ({ cents: Number(euros) * 100 })
const corrected: Upcast = ({ euros }) => ({ cents: Number(euros.replace(',', '.')) * 100 })

const till = (upcast?: Upcast) =>
  defineAggregate({
    type: 'till',
    emptyState: {},
    ...(upcast === undefined ? {} : { upcast: { Paid: [upcast] } }),
    handle: (_: object, { data }: { data: unknown }) => ({ type: 'Paid', data }),
    apply: (state: object) => state,
  } as never)

function centsOf(event: unknown): number {
  const { cents } = (event as Paid).data
  if (cents === null) throw new Error('the amount is missing')
  return cents
}

const payments = defineQuery({
  name: 'payments',
  filter: { aggregateTypes: ['till'] },
  onError: 'park',
  attempts: 1,
  init: db => db.exec('create table if not exists paid (cents integer not null)'),
  handle(_, events, { db }) {
    for (const event of events) db.prepare('insert into paid values (?)').run(centsOf(event))
  },
  answer: { all: db => db.prepare('select cents from paid order by rowid').pluck().all() },
})

t.test('every kind of reader gets the corrected events, also those that were held', async t => {
  await onVirtualTime(t, async world => {
    const booked: number[] = []
    const reacted = new Set<number>()
    const books = defineHandler({
      name: 'books',
      startFrom: 'beginning',
      onError: 'park',
      attempts: 1,
      handle: event => void booked.push(centsOf(event)),
    })
    const audit = defineProcess({
      name: 'audit',
      startFrom: 'beginning',
      filter: { aggregateTypes: ['till'] },
      emptyState: {},
      correlate: ({ aggregate }) => aggregate.id,
      react(state, event) {
        reacted.add(centsOf(event))
        return { state }
      },
    })
    const first = await world.start('a', { partitions: 1, aggregates: [till()] })
    for (const euros of ['3', '4,50', '1,25'])
      await first.execute('till', 'b', { type: 'Pay', data: { euros } })
    await world.stop('a')

    // Read models do not survive a restart on virtual time, so the upcast is corrected while the node runs.
    let upcast = ignoresComma
    const node = await world.start('a', {
      aggregates: [till(data => upcast(data))],
      queries: [payments],
      handlers: [books],
      processes: [audit],
    })
    await node.consumers.create('export', { from: 'start', maxAttempts: 1 })
    const consumed: number[] = []
    const consume = async () => {
      const stop = new AbortController()
      const done = node.consume('export', event => void consumed.push(centsOf(event)), {
        signal: stop.signal,
      })
      await world.advance(15_000)
      stop.abort()
      await done
    }
    await consume()
    t.same((await node.queries.parked('payments')).counts, { failed: 1, held: 1 })
    t.same([booked, consumed, [...reacted]], [[300], [300], [300]])

    upcast = corrected
    t.match(await node.queries.retryParked('payments', { all: true }), {
      handled: 2,
      counts: { failed: 0, held: 0 },
    })
    await node.handlers.retryParked('books', { all: true })
    await node.consumers.retryParked('export', { all: true })
    await consume()
    const expected = [300, 450, 125]
    t.same(await node.query('payments', 'all', {}), expected, 'the query')
    t.same(booked, expected, 'the handler')
    t.same(consumed, expected, 'the consumer')

    await world.stop('a')
    await world.start('a', { aggregates: [till(corrected)], processes: [audit] })
    await world.advance(15_000)
    t.same([...reacted], expected, 'the process manager, which was stalled')
  })
})

t.test('an entry whose events the corrected upcast drops is resolved without a call', async t => {
  await onVirtualTime(t, async world => {
    const first = await world.start('a', { partitions: 1, aggregates: [till()] })
    await first.execute('till', 'a', { type: 'Pay', data: { euros: 'test' } })
    await first.execute('till', 'b', { type: 'Pay', data: { euros: '3' } })
    await world.stop('a')

    let dropsTests = false
    const split = (data: { euros: string }) =>
      dropsTests && data.euros === 'test' ? [] : [{ type: 'Received', data: corrected(data) }]
    const splitting = defineAggregate({
      ...(till() as object),
      upcast: { Paid: { split, into: ['Received'] } },
    } as never)
    const node = await world.start('a', { aggregates: [splitting], queries: [payments] })
    await world.advance(5000)
    t.same((await node.queries.parked('payments')).counts, { failed: 1, held: 0 })

    dropsTests = true
    t.match(await node.queries.retryParked('payments', { all: true }), {
      handled: 1,
      counts: { failed: 0, held: 0 },
    })
    t.same(await node.query('payments', 'all', {}), [300], 'the following entry is not handled twice')
  })
})
