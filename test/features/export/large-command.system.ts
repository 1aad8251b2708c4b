// One command can be far larger than a block of an export usually is. This one has 70 MB.
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { exportToFile } from '../../../src/features/export/run-export.ts'
import { checkExport } from '../../../src/features/export/run-import.ts'
import { someEvents, sourceOf } from './some-events.ts'

const signal = new AbortController().signal

t.test('a command of many events with much metadata comes back', async t => {
  const [first] = someEvents({ commands: 1 })
  if (first === undefined) throw new Error('one event')
  const metadata = { request: 'x'.repeat(70_000) }
  const events = Array.from({ length: 1000 }, (_, place): EventEnvelope => {
    const sequence = place + 1
    return { ...first, id: `${first.aggregate.type}/${first.aggregate.id}/${sequence}`, sequence, metadata }
  })
  const file = join(t.testdir(), 'events.ndjson')
  await exportToFile(sourceOf(events), file, { from: '', types: null, signal, format: 'ndjson' })
  t.match(await checkExport(createReadStream(file), file, { signal }), { events: 1000, commands: 1 })
})
