// docs/reference/limits.md gives the figures that the source enforces.
import t from 'tap'
import { commandListMax } from '../../src/api/commands/command-request.ts'
import { issueLimits } from '../../src/core/json/schema-issues.ts'
import { limits } from '../../src/core/limits.ts'
import { watchLimits } from '../../src/features/live-queries/watch-limits.ts'
import { consumersMax } from '../../src/readers/consumer/consumer.ts'
import { parkedMax } from '../../src/readers/dead-letters/parked-events.ts'
import { refusedMax } from '../../src/readers/dead-letters/refused-commands.ts'
import { queryLimits } from '../../src/readers/query/query-limits.ts'
import { sqlLimits } from '../../src/readers/query/sql/sql-limits.ts'
import { readDocument } from '../support/anchors.ts'

const kibibyte = 1024
const mebibyte = 1024 ** 2

/** The start of a row's first cell, and the numbers of its second cell. */
const expected: Readonly<Record<string, readonly number[]>> = {
  'the nesting': [limits.jsonDepthMax],
  'the data of a command': [limits.commandBytesMax / mebibyte],
  'the data of an event': [limits.dataBytesMax / mebibyte],
  'the issues': [
    issueLimits.countMax,
    issueLimits.charactersMax,
    issueLimits.searchedCharactersMax / kibibyte,
  ],
  'the events of one command': [
    limits.eventsPerCommandMax,
    limits.groupEventsMax,
    limits.entryBytesMax / mebibyte,
  ],
  'the [inner commands]': [
    limits.innerCommandsMax,
    limits.commandDepthMax,
    limits.triedRejectionBytesMax / mebibyte,
  ],
  'the metadata': [limits.metadataEntriesMax, limits.storedMetadataBytesMax / 1024 ** 2],
  'ids, names': [limits.nameBytesMax],
  'the other aggregates': [limits.aggregatesPerCommandMax],
  'one call of `handle`': [queryLimits.batchMsMax / 1000],
  'the waiting questions': [queryLimits.asksMax],
  'the [parked and held entries]': [queryLimits.parkedMax],
  'a [message to queries]': [limits.messageBytesMax / kibibyte],
  'the waiting messages': [queryLimits.messagesMax, queryLimits.messageBytesMax / mebibyte],
  'the result of an [SQL': [sqlLimits.rowsMax, sqlLimits.rowsDefault, sqlLimits.bytesMax / mebibyte],
  'the memory of an SQL': [sqlLimits.heapBytesMax / mebibyte],
  'running SQL statements': [sqlLimits.atOnceMax],
  '[watches]': [watchLimits.watchesMax],
  'one watched answer': [watchLimits.answerBytesMax / mebibyte],
  'all distinct watched answers': [watchLimits.keptCharactersMax / mebibyte],
  'the [parked]': [parkedMax],
  'the [refused commands]': [refusedMax],
  'the commands of one `POST': [commandListMax],
  '[consumers]': [consumersMax],
  'voters of a partition': [limits.replicasMax, (limits.replicasMax - 1) / 2],
}

t.test('the page of limits agrees with the constants of the source', async t => {
  const rows = readDocument('docs/reference/limits.md#limits').split('\n')
  for (const [start, numbers] of Object.entries(expected)) {
    const cell = rows.find(row => row.startsWith(`| ${start}`))?.split(' | ')[1] ?? ''
    t.strictSame(cell.replaceAll(',', '').match(/\d+/g)?.map(Number), numbers, start)
  }
})
