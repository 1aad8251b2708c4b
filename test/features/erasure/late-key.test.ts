// With a key database, an event usually reaches a follower before its key.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { createRunnerReads } from '../../../src/readers/query/thread/runner-reads.ts'

t.test('a query thread that lacks a key reads through the host, which fetches the key', async t => {
  const reads = createRunnerReads({
    post: () => reads.receive({ type: 'events', id: 1, events: [], throughIndex: 7 }),
    nextId: () => 1,
    routed: { take: () => undefined },
    eventsMax: 100,
  })
  let error = new GlynError('KEY_UNAVAILABLE', 'its key is not on this node')
  reads.use({
    readPartition() {
      throw error
    },
    close() {},
  })
  const range = { afterIndex: 0, readable: 7, limit: 100, last: undefined }
  t.match(await reads.read(1, range), { throughIndex: 7 })
  error = new GlynError('STORE_CORRUPT', 'the file is damaged')
  await t.rejects(reads.read(1, range), { code: 'STORE_CORRUPT' })
})
