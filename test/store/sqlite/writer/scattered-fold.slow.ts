// Commands to many different aggregates are folded in large slices, which write fewer pages.
import { hash } from 'node:crypto'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { genesisHash } from '../../../../src/raft/entry.ts'
import { encodeRecord } from '../../../../src/store/record-codec.ts'
import { openReadConnection } from '../../../../src/store/sqlite/reader/sqlite-connection.ts'
import { openSqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'

const roundRows = 8192
const events = [{ type: 'Noted', version: 1, data: '{}' }]

/** Folds `rows` of one round. Each slice takes `sliceMs`. */
function foldRound(t: Test, { aggregates = roundRows, commitRows = 16, sliceMs = 1, rows = roundRows }) {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { isCache: true })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  let nowMs = 0
  t.capture(performance, 'now', () => (nowMs += sliceMs))
  let index = 0
  function nextEntry() {
    const payload = encodeRecord({
      aggregate: { type: 'order', id: hash('md5', `order ${index % aggregates}`) },
      commandId: hash('md5', `command ${index}`),
      firstSequence: Math.floor(index / aggregates) + 1,
      timeMs: 0,
      metadata: '{}',
      events,
    })
    index += 1
    return { index, term: 1, kind: 'command', hash: genesisHash, payload }
  }
  function commit(rows: number): void {
    const entries = Array.from({ length: rows }, nextEntry)
    const writes = [{ partition: 1, hardState: null, truncateFrom: null, entries }]
    writer.commit({ writes, snapshots: [], settings: [] })
  }
  commit(roundRows - 100 * commitRows)
  const readFolded = connection.prepare('select last_idx from partitions').pluck()
  const slices: number[] = []
  let pages = 0
  for (let folded = 0; folded < rows; folded = readFolded.get()) {
    commit(commitRows)
    const before = writer.wal.state().pages
    writer.keepUp(() => false)
    pages += writer.wal.state().pages - before
    if (readFolded.get() > folded) slices.push(readFolded.get() - folded)
  }
  return { largest: Math.max(...slices), pages }
}

t.test('a scattered round writes a fraction of the pages of short slices', async t => {
  const { largest, pages } = foldRound(t, {})
  t.equal(largest, 2048)
  t.ok(pages < 1500, `${pages} pages`)
})

t.test('slices stay short on a slow disk', async t => {
  const { largest, pages } = foldRound(t, { sliceMs: 250 })
  t.equal(largest, 512, 'only the first is longer than 128 rows')
  t.ok(pages > 5000, `${pages} pages`)
})

t.test('slices stay short for few aggregates', async t => {
  t.equal(foldRound(t, { aggregates: 500, rows: 256 }).largest, 128)
})

t.test('slices stay short for a lone client', async t => {
  t.equal(foldRound(t, { commitRows: 1, rows: 256 }).largest, 128)
})
