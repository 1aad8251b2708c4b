// Whatever passes the check before a proposal can be stored, and is read back unchanged.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { toStoredEvents } from '../../src/core/events/record.ts'
import { encodeBlock, openBlock } from '../../src/store/block.ts'
import { openStoreReader } from '../../src/store/sqlite/reader/open-store-reader.ts'
import { openSqliteWriter } from '../../src/store/sqlite/writer/sqlite-writer.ts'
import { createChain } from '../store/entries.ts'
import { property } from './property.ts'
import { acceptedPayload, extremeRecord } from './storable.ts'
import { assertSame } from './values.ts'

const folder = t.testdir()

property(t, 'glyn.db and a block hold every accepted record', extremeRecord, record => {
  const entry = createChain().append('command', acceptedPayload(record))
  const events = toStoredEvents(record, { partition: 1, index: 1 })
  const range = { afterIndex: 0, throughIndex: 1 }
  const path = join(folder, 'glyn.db')
  const writer = openSqliteWriter(path)
  try {
    const hardState = { term: 1, vote: null, commit: 1 }
    const writes = [{ partition: 1, truncateFrom: null, entries: [entry], hardState }]
    writer.commit({ writes, snapshots: [], settings: [] })
    while (writer.foldStep(1));
    const reader = openStoreReader(path)
    const found = reader.readPartition(1, { ...range, limit: 1 }).events
    reader.close()
    assertSame(found, events)
  } finally {
    writer.close()
    rmSync(path)
  }
  const block = openBlock(encodeBlock([entry], Number.POSITIVE_INFINITY))
  assertSame(block.events({ partition: 1, ...range }), events)
})
