// An import with an access token: its events have the name of that, and are the events of the file all the same.
import t from 'tap'
import type { GivenAppendResult } from '../../../src/api/node-api.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { toStoredEvents } from '../../../src/core/events/record.ts'
import { createImportWriter } from '../../../src/features/export/import-batch.ts'

const event = (metadata: EventEnvelope['metadata']): EventEnvelope => ({
  id: 'counter/a/1',
  aggregate: { type: 'counter', id: 'a' },
  sequence: 1,
  position: { partition: 1, index: 1 },
  type: 'Added',
  version: 1,
  data: { by: 1 },
  metadata,
  commandId: 'one',
  time: '2026-01-01T00:00:00.000Z',
})

/** What an import finds where the event is already, with this metadata. */
async function importAgain(inFile: EventEnvelope['metadata'], stored: EventEnvelope['metadata']) {
  const writer = createImportWriter(async appends =>
    appends.map((append): GivenAppendResult => {
      const record = { ...append, firstSequence: 1, metadata: JSON.stringify(stored) }
      return { type: 'duplicate', events: toStoredEvents(record, { partition: 1, index: 1 }) }
    }),
  )
  const { there, conflicts } = await writer.write([{ events: [event(inFile)], line: 1 }])
  return { there, conflicts: conflicts.length }
}

t.test('what was imported with a token is there when it is imported again', async t => {
  const ann = { user: 'ann' }
  const same = { there: 1, conflicts: 0 }
  t.strictSame(await importAgain(ann, { ...ann, 'glyn.by': 'mover' }), same)
  t.strictSame(await importAgain({ ...ann, 'glyn.by': 'billing' }, { ...ann, 'glyn.by': 'billing' }), same)
  const other = { there: 0, conflicts: 1 }
  t.strictSame(await importAgain({ ...ann, 'glyn.by': 'billing' }, { ...ann, 'glyn.by': 'mover' }), other)
  t.strictSame(await importAgain(ann, { user: 'bob' }), other)
})
