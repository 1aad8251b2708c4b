// The common view reports the same facts for every kind of reader: its filter, its checkpoints and its parked events.
import t from 'tap'
import { defineHandler } from '../../src/readers/handler/define-handler.ts'
import { defineProcess } from '../../src/readers/process/define-process.ts'
import { progressWith, type Reader } from '../../src/readers/reader.ts'
import { orderKeptFor } from '../node/shop.ts'
import { viewOver } from '../support/reader-stubs.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const order = (id: string) => ({ type: 'order', id })
const lastOf = (id: string, index: number) => ({ aggregate: order(id), partition: 1, index })
const notAsked = (): never => {
  throw new Error('this must not be asked')
}

t.test('a reader is done only if it is past the last event and has parked none', async t => {
  const reader: Reader = {
    kind: 'handler',
    name: 'mail',
    filter: { aggregateTypes: ['order'], eventTypes: ['Placed'] },
    checkpoint: async partition => (partition === 1 ? 5 : undefined),
    hasParked: async ({ id }) => id === 'bad',
  }
  t.equal(await progressWith(reader, lastOf('good', 5)), 'done')
  t.equal(await progressWith(reader, lastOf('good', 6)), 'behind')
  t.equal(await progressWith(reader, lastOf('bad', 5)), 'parked')
  t.equal(await progressWith(reader, { ...lastOf('good', 1), partition: 2 }), 'unknown')
  const invoice = { ...lastOf('bad', 6), aggregate: { type: 'invoice', id: 'bad' } }
  t.equal(await progressWith(reader, invoice), 'done', 'it does not read that type')
  const history = { eventTypes: ['Ordered'], renamed: new Map() }
  t.equal(
    await progressWith(reader, { ...lastOf('good', 6), history }),
    'done',
    'it reads none of those events',
  )
  history.renamed.set('order', new Map([['Ordered', ['Placed']]]))
  t.equal(
    await progressWith(reader, { ...lastOf('good', 6), history }),
    'behind',
    'it reads them under a new name',
  )
})

t.test(
  'the filter of a query covers the version being built, and everything until it has loaded',
  async t => {
    const status = () =>
      ['broken', 'changing'].map(name => ({ name, positions: { 1: 7 }, parked: 0, held: 0 }))
    const next = { filter: { aggregateTypes: ['invoice'] } }
    const reads = () => [
      { name: 'changing', filter: { aggregateTypes: ['order'], eventTypes: ['Placed'] }, next },
    ]
    const [broken, changing] = viewOver({ queries: { status, reads } }).queries()
    t.strictSame([broken?.filter, broken?.serving], [{}, undefined])
    t.strictSame(changing?.filter, { aggregateTypes: ['order', 'invoice'] })
    t.same([await changing?.checkpoint(1), await changing?.checkpoint(2)], [7, 0])
  },
)

t.test('a query is asked for its parked aggregates only if the answer could name one', async t => {
  const queryWith = (held: number, ask: (...question: never[]) => unknown) =>
    viewOver({ queries: { status: () => [{ name: 'list', parked: 0, held }], ask } }).queries()[0]
  t.equal(await queryWith(0, notAsked)?.hasParked(order('bad'), 1), false)
  t.same(await queryWith(1, notAsked)?.parkedAggregates({ among: [], timeoutMs: 1 }), [])
  const query = queryWith(
    1,
    async (_name: string, _question: string, { among }: { among: { id: string }[] }) =>
      among.filter(({ id }) => id === 'bad'),
  )
  t.same([await query?.hasParked(order('bad'), 1), await query?.hasParked(order('good'), 1)], [true, false])
})

t.test('a consumer has no reported checkpoint until every leader has answered', async t => {
  const list = async () => [{ name: 'shipping', filter: {}, parked: 0 }]
  const [consumer] = await viewOver({ consumers: { list } }).reportedConsumers()
  t.equal(consumer && (await progressWith(consumer, lastOf('good', 1))), 'unknown')
})

t.test(
  'handlers, processes and consumers are known on the leader, and consumers are reported everywhere',
  t =>
    onVirtualTime(t, async world => {
      const mail = defineHandler({
        name: 'mail',
        startFrom: 'beginning',
        onError: 'park',
        attempts: 1,
        filter: { aggregateTypes: ['order'] },
        handle({ aggregate }) {
          if (aggregate.id === 'bad') throw new Error('no such address')
        },
      })
      const audit = defineProcess({
        name: 'audit',
        startFrom: 'beginning',
        emptyState: {},
        correlate: () => null,
        react() {},
      })
      const code = { aggregates: [orderKeptFor('1d')], handlers: [mail], processes: [audit], partitions: 1 }
      const node = await world.start('a', code)
      await node.consumers.create('shipping', { from: 'start', filter: { aggregateTypes: ['order'] } })
      const place = async (id: string) => {
        await node.execute('order', id, { type: 'Placed', data: {} })
        return lastOf(id, world.partsOf('a').engine.status(1)?.commitIndex ?? 0)
      }
      const bad = await place('bad')
      const good = await place('good')
      const { reactions } = world.partsOf('a')
      const stored = async () => {
        const [shipping] = await node.consumers.list()
        return { byName: { shipping: { ...shipping, generation: 1, start: '' } } }
      }
      const view = viewOver({ reactions, consumers: node.consumers, consumerList: { load: stored } })
      const progressOf = async (last: typeof good): Promise<string[]> => {
        const all = [
          ...view.reactions(),
          ...(await view.consumers('current')),
          ...(await view.reportedConsumers()),
        ]
        return await Promise.all(
          all.map(async one => `${one.kind} ${one.name} ${await progressWith(one, last)}`),
        )
      }
      await world.advance(5000)
      const behind = 'consumer shipping behind'
      t.same(await progressOf(good), ['handler mail done', 'process audit done', behind, behind])
      t.same(await progressOf(bad), ['handler mail parked', 'process audit done', behind, behind])

      const { lease } = await node.consumers.pull('shipping')
      await node.consumers.ack('shipping', lease ?? '')
      await world.advance(5000)
      t.same((await progressOf(good)).slice(2), ['consumer shipping done', 'consumer shipping done'])
      t.same(
        (await progressOf({ ...good, partition: 2 })).slice(0, 3),
        ['handler mail unknown', 'process audit unknown', 'consumer shipping unknown'],
        'this node does not lead that partition',
      )
    }),
)
