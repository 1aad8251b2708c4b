// Runs the whole application in memory, and calls it as a visitor does.
import assert from 'node:assert/strict'
import test from 'node:test'
import { createTestCluster } from 'glyn-node/testing'
import seats from '../config/queries/seats.ts'

test('a visitor reserves a seat once, and everybody sees it', async t => {
  const cluster = await createTestCluster({
    configDirectory: new URL('../config', import.meta.url),
  })
  t.after(() => cluster.close())
  const post = async (body: string) =>
    (await cluster.fetch('/api/reservations', { method: 'POST', body })).status
  const reserve = (seat: number, visitor: string) => post(JSON.stringify({ seat, visitor }))
  const [ann, bob] = [crypto.randomUUID(), crypto.randomUUID()]

  assert.equal(await reserve(1, ann), 200)
  assert.equal(await reserve(1, ann), 200)
  assert.equal(await reserve(1, bob), 409)
  assert.equal(await reserve(99, ann), 400)
  assert.equal(await post('not JSON'), 400)

  await cluster.settle()
  const visitor = cluster.as(null)
  const [first, second] = await visitor.query(seats, 'list', { show: 'premiere' })
  assert.deepEqual(first, { seat: 1, isTaken: true })
  assert.deepEqual(second, { seat: 2, isTaken: false })
  // This fails if a read model differs from a replay of the events.
  await cluster.verifyQueries()
})
