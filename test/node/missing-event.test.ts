// A store that lost an event of an aggregate: nothing is decided from what is left.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import { createNode } from '../../src/node/create-node.ts'

const account = defineAggregate({
  type: 'account',
  emptyState: { isOpen: false },
  handle: state => (state.isOpen ? { type: 'Used', data: {} } : { type: 'Opened', data: {} }),
  apply: () => ({ isOpen: true }),
})

t.test('an aggregate with a missing event takes no command, and the others go on', async t => {
  const dataDirectory = t.testdir()
  const start = () => createNode({ topic: 'missing', dataDirectory, aggregates: [account], partitions: 1 })
  const first = await start()
  for (const id of ['a', 'a', 'b', 'b']) await first.execute('account', id, { type: 'Use', data: {} })
  await first.close()
  const database = new Database(join(dataDirectory, 'glyn.db'))
  const remove = "delete from log where aggregate_type = 'account' and aggregate_id = 'a' and sequence = 1"
  t.equal(database.prepare(remove).run().changes, 1)
  database.close()

  const node = await start()
  t.teardown(() => node.close())
  await t.rejects(node.execute('account', 'a', { type: 'Use', data: {} }), {
    code: 'STORE_CORRUPT',
    message: /event 1 of account\/a is missing, 2 follows\. If other replicas have it/,
  })
  t.match(await node.execute('account', 'b', { type: 'Use', data: {} }), { sequence: 3 })
  const { problems } = await node.status()
  t.match(JSON.stringify(problems), /event 1 of account\/a is missing/)
})
