// The outcomes of removed workflows wait for the end of the rewrite, and an old cluster has many of them.
import t from 'tap'
import { keptOutcomeKey } from '../../../src/aggregates/outcomes.ts'
import { createRegrouping, memorySpool } from '../../../src/features/regroup/index.ts'
import { encodeRecord } from '../../../src/store/record-codec.ts'

t.test('outcomes without a step reach the store in bounded batches', async t => {
  const cluster = { clusterId: 'old', topic: 'test', scope: 'default', partitions: 1, replicas: 1 }
  const events = [{ type: 'Rejected', version: 1, data: JSON.stringify({ message: 'x'.repeat(10_000) }) }]
  const entries = Array.from({ length: 200 }, (_, at) => {
    const commandId = `glyn:out/payment/1.0/${at}`
    const record = { commandId, firstSequence: 1, timeMs: 1, metadata: '{}', events }
    const payload = encodeRecord({ ...record, aggregate: keptOutcomeKey(commandId) })
    return { index: at + 1, term: 1, kind: 'command', hash: new Uint8Array(32), payload }
  })
  async function* parts() {
    yield { type: 'header', header: { cluster, restorePoint: { isMade: true } } }
    yield { type: 'entries', partition: 1, entries }
    yield { type: 'end', summary: { cluster, token: '1:200', takenAt: '2026-01-01T00:00:00Z' } }
  }
  const regrouping = createRegrouping({ aggregates: [], spool: memorySpool, onProgress: async () => {} })
  const rewritten = await Array.fromAsync(regrouping.rewrite(parts()))
  const counts = rewritten.map(
    ({ entries = [] }) => entries.filter(one => one.payload.length > 10_000).length,
  )
  t.equal(
    counts.reduce((sum, count) => sum + count),
    200,
  )
  t.ok(Math.max(...counts) < 100)
})
