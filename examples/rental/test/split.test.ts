import assert from 'node:assert/strict'
import test from 'node:test'
import { createTestCluster, given } from 'glyn-node/testing'
import depot from '../config/aggregates/depot.ts'
import item from '../config/aggregates/item.ts'
import catalogue from '../config/queries/catalogue.ts'

const first = { configDirectory: new URL('../release-1', import.meta.url) }
const second = { configDirectory: new URL('../config', import.meta.url) }

test('a depot is split in a running cluster, and no rental is lost, even if a node crashes', async t => {
  const cluster = await createTestCluster({ nodes: 3, ...first })
  t.after(() => cluster.close())
  const [a, b] = cluster.nodes
  await a.execute(depot, 'north', { type: 'Add', data: { item: 'drill-1', name: 'Drill' } })
  await a.execute(depot, 'north', { type: 'Add', data: { item: 'saw-1', name: 'Saw' } })

  await cluster.restart('a', second)
  const rent = { type: 'Rent', data: { item: 'drill-1', customer: 'ann' } } as const
  assert.equal((await b.execute(depot, 'north', rent, { commandId: 'ann-1' })).type, 'accepted')
  await cluster.deploy(second)

  await a.execute(depot, 'north', { type: 'Split', data: {} })
  cluster.kill('a')
  await cluster.advance('1m')

  // A retry gets its first outcome from the depot, so it never reaches the item.
  assert.equal((await b.execute(depot, 'north', rent, { commandId: 'ann-1', retry: true })).type, 'accepted')
  const late = await b.execute(depot, 'north', { type: 'Rent', data: { item: 'saw-1', customer: 'bob' } })
  assert.equal(late.type === 'rejected' && late.code, 'moved')
  assert.equal((await b.execute(item, 'saw-1', { type: 'Rent', data: { customer: 'bob' } })).type, 'accepted')

  assert.deepEqual((await b.loadAggregate(item, 'drill-1')).state, { name: 'Drill', rentedTo: 'ann' })
  assert.deepEqual((await b.loadAggregate(depot, 'north')).state, { items: {}, isClosed: true })
  assert.equal((await b.query(catalogue, 'search', {})).items.length, 2)
})

test('a large depot is handed over by several commands', () => {
  const added = Array.from({ length: 501 }, (_, index) => ({
    type: 'Added' as const,
    data: { item: `chair-${index}`, name: 'Chair' },
  }))
  const split = { type: 'Split', data: {} } as const
  given(depot, added)
    .when(split)
    .thenState({ items: { 'chair-500': { name: 'Chair', rentedTo: null } }, isClosed: true })
    .when(split)
    .thenState({ items: {}, isClosed: true })
    .when(split)
    .then([])
})
