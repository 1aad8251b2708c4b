// A deletion warns about the readers whose event types leave out `glyn.Removed`.
import t from 'tap'
import { defineAggregate, defineHandler, defineProcess, defineQuery } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const note = defineAggregate({
  type: 'note',
  emptyState: 0,
  handle: () => ({ type: 'Written', data: {} }),
  apply: state => state,
})
const ticket = defineAggregate({ ...note, type: 'ticket', ends: { events: ['Written'], keepFor: '90d' } })

/** Only the first of these readers deserves a warning. */
const variants = [
  { name: 'unprepared', filter: { aggregateTypes: ['note'] } },
  { name: 'declared', filter: { aggregateTypes: ['note'] }, handlesRemoved: true },
  { name: 'listed', filter: { eventTypes: ['Written', 'glyn.Removed'] } },
  { name: 'excluded', filter: { eventTypes: ['Written'] } },
  { name: 'retained', filter: { aggregateTypes: ['note', 'ticket'] } },
  { name: 'unrelated', filter: { aggregateTypes: ['other'] } },
]
const idle = { correlate: () => null, emptyState: {}, react: () => [] }

t.test('a deletion names each reader that receives glyn.Removed without declaring it', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', {
      partitions: 1,
      aggregates: [note, ticket, { ...note, type: 'other' }],
      queries: variants.map(one => defineQuery({ ...one, needsEnded: false, handle() {} })),
      handlers: variants.map(one => defineHandler({ ...one, name: `${one.name}-h`, handle() {} })),
      processes: variants.map(one => defineProcess({ ...one, ...idle, name: `${one.name}-p` })),
    })
    await node.execute(note, 'n-1', { type: 'Write', data: {} })
    const { isDeleted, warnings } = await node.deleteAggregate('note', 'n-1', { timeoutMs: 60_000 })
    t.equal(isDeleted, true)
    t.strictSame(
      warnings
        ?.map(({ text, nodes }) => `${text.replace(/ receives glyn\.Removed .*/, '')} on ${nodes}`)
        .sort(),
      ['handler unprepared-h on a', 'process unprepared-p on a', 'query unprepared on a'],
    )
  }),
)

t.test('handlesRemoved must be true or false', async t => {
  const wrong = { name: 'notes', handlesRemoved: 'yes' as never }
  const error = { code: 'INVALID_ARGUMENT', message: /handlesRemoved is "yes"; allowed: true or false/ }
  t.throws(() => defineQuery({ ...wrong, handle() {} }), error)
  t.throws(() => defineHandler({ ...wrong, handle() {} }), error)
  t.throws(() => defineProcess({ ...wrong, ...idle }), error)
})
