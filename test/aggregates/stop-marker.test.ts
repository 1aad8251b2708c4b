import t from 'tap'
import { endsAtStop, markerAfter, stopKey } from '../../src/aggregates/stop-marker.ts'

const marker = { clusterId: 'c', epoch: 2, unfinished: [] }
const record = (aggregate, type, data = {}) => ({
  aggregate,
  events: [{ type, version: 1, data: JSON.stringify(data) }],
})
const stopped = record(stopKey(1), 'Stopped', marker)
const endOf = (...records) => records.reduce(markerAfter, undefined)

t.test('a partition ends at a marker if only cuts follow it', async t => {
  const deposit = record({ type: 'account', id: 'a' }, 'Deposited')
  t.same(endOf(deposit, stopped), marker)
  t.same(endOf(stopped, record({ type: 'glyn.cuts', id: 'l' }, 'Cut')), marker)
  t.equal(endOf(stopped, deposit), undefined)
  t.equal(endOf(stopped, record(stopKey(1), 'Resumed')), undefined)
})

t.test('a stop is complete if every partition ends at the same stop of this cluster', async t => {
  t.equal(endsAtStop([marker, marker], 'c'), true)
  t.equal(endsAtStop([marker, undefined], 'c'), false)
  t.equal(endsAtStop([marker, { ...marker, epoch: 1 }], 'c'), false)
  t.equal(endsAtStop([marker, marker], 'restored'), false)
})
