// Compares the block indexes with the blocks, for `doctor --deep`. The hash chain verifies the content, but an event
// that no index refers to is still missing. The database may be in use meanwhile.
import type { Database, Statement } from 'better-sqlite3'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { type Block, openBlock } from '../../block.ts'
import { commandBitsDefault, commandHash, hashOfDigest } from './block-tables.ts'
import { streamsIn } from './block-writer.ts'

interface Row extends Omit<Block, 'terms'> {
  readonly number: number
  readonly partition: number
}

const faultsMax = 20

/** Yields its progress in blocks, and returns one line per fault. */
export function* checkBlockIndexes(
  database: Database,
): Generator<{ readonly done: number; readonly total: number }, readonly string[], void> {
  // Offloaded blocks were verified in the archive before they were offloaded.
  const isLocal = 'not in (select block from archived_blocks)'
  const one = <Parameters extends unknown[]>(sql: string): Statement<Parameters, number> =>
    database.prepare<Parameters, number>(sql).pluck() as Statement<Parameters, number>
  const readNext = database.prepare<[number, number], Row>(
    `select number, partition, first_idx as firstIndex, last_idx as lastIndex, text_bytes as textBytes,
       lines_bytes as linesBytes, text from blocks where number > ? and number <= ? and number ${isLocal} order by number limit 1`,
  )
  const readStream = database.prepare<
    [number, string, string],
    { readonly block: number | null; readonly last: number; readonly end: number }
  >(
    `select last_sequence as last, (select max(sequence) from block_places where aggregate = number) as end,
       (select block from block_places where aggregate = number and sequence = ?) as block
     from block_aggregates where aggregate_type = ? and aggregate_id = ?`,
  )
  const hasCommand = one<[number, number]>('select 1 from block_commands where hash = ? and block = ?')
  const countBlocks = one<[number]>(`select count(*) from blocks where number <= ? and number ${isLocal}`)
  const countPlaces = one<[number]>(`select count(*) from block_places where block <= ? and block ${isLocal}`)
  const countCommands = one<[number]>(
    `select count(*) from block_commands where block <= ? and block ${isLocal}`,
  )
  const faults: string[] = []
  const newest = one<[]>('select max(number) from blocks').get() ?? 0
  const total = countBlocks.get(newest) ?? 0
  const expected = { blocks: 0, places: 0, commands: 0 }

  const check = database.transaction((after: number): number | null => {
    const row = readNext.get(after, newest)
    if (row === undefined) return null
    const { number, partition, firstIndex, lastIndex } = row
    const where = `partition ${partition}, the block of the entries ${firstIndex} to ${lastIndex}`
    let events: readonly StoredEvent[]
    let removedPayloads: readonly Uint8Array[]
    try {
      const range = { partition, afterIndex: 0, throughIndex: lastIndex }
      const opened = openBlock({ ...row, terms: [] })
      events = opened.events(range)
      removedPayloads = opened.memories()
    } catch {
      // The check of the hash chain reports this block.
      expected.blocks = Number.NaN
      return number
    }
    expected.blocks += 1
    for (const { aggregate, first, last } of streamsIn(events)) {
      expected.places += 1
      const { type, id } = aggregate
      const found = readStream.get(first, type, id)
      const isRight =
        found?.block === number && (found.end === first ? found.last === last : found.last > last)
      if (!isRight)
        faults.push(`${where}: event ${first} of ${aggregateName({ type, id })} is missing from the index`)
    }
    const hashes = new Set<number>()
    for (const { aggregateType: type, aggregateId: id, commandId, offset } of events) {
      if (offset > 0) continue
      const hash = commandHash({ type, id }, commandId, commandBitsDefault)
      hashes.add(hash)
      if (hasCommand.get(hash, number) === undefined)
        faults.push(
          `${where}: command ${commandId} of ${aggregateName({ type, id })} is missing from the index`,
        )
    }
    for (const payload of removedPayloads) {
      const hash = hashOfDigest(payload, commandBitsDefault)
      hashes.add(hash)
      if (hasCommand.get(hash, number) === undefined)
        faults.push(`${where}: a command whose events were removed is missing from the index`)
    }
    expected.commands += hashes.size
    return number
  })

  let done = 0
  for (let number = check(0); number !== null && faults.length < faultsMax; number = check(number)) {
    done += 1
    yield { done, total }
  }
  const compareCounts = database.transaction(() => {
    // The counts cannot be compared if a log was discarded meanwhile or is damaged.
    if (expected.blocks !== countBlocks.get(newest)) return
    const found = { places: countPlaces.get(newest), commands: countCommands.get(newest) }
    if (found.places === expected.places && found.commands === expected.commands) return
    faults.push(
      `the block indexes have ${found.places} aggregate entries and ${found.commands} commands, but the blocks have ${expected.places} and ${expected.commands}`,
    )
  })
  if (faults.length === 0) compareCounts()
  return faults
}
