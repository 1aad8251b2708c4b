// The short form of a query is a function. It receives the events of one aggregate at a time, in the order of each partition.
// This one writes last-seen.json in the data directory, with the minute at which each event type last occurred. A monitor
// could use it to alert when a shop has sold nothing for an hour.
//
// Delivery is at least once: events may be redelivered after a crash, which changes nothing here. The file has no event data
// or ids, because `glyn-node forget` cannot erase a file that a query writes.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { EventEnvelope } from 'glyn-node'

// A node in memory has no data directory.
const directory = process.env['GLYN_DATA_DIR']
const file = directory === undefined ? null : join(directory, 'last-seen.json')
const seen: Record<string, string> =
  file !== null && existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}

export default function lastSeen(_aggregateId: string, events: readonly EventEnvelope[]): void {
  let hasChanged = false
  for (const { aggregate, type, time } of events) {
    const name = `${aggregate.type}/${type}`
    const minute = `${time.slice(0, 16)}Z`
    if (minute <= (seen[name] ?? '')) continue
    seen[name] = minute
    hasChanged = true
  }
  if (file === null || !hasChanged) return
  // The query has its own thread, so synchronous I/O blocks nothing else. The function may also be async.
  writeFileSync(`${file}.new`, `${JSON.stringify(seen, null, 2)}\n`)
  renameSync(`${file}.new`, file)
}
