// Removed events, wherever they rest: in blocks, in the log, in the tail. `conformance.ts` has what every store promises of them.
import { join } from 'node:path'
import { inflateSync } from 'node:zlib'
import Database from 'better-sqlite3'
import t from 'tap'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { checkBlockIndexes } from '../../src/store/sqlite/blocks/block-check.ts'
import { openReadConnection } from '../../src/store/sqlite/reader/sqlite-connection.ts'
import { openSqliteLogReader } from '../../src/store/sqlite/reader/sqlite-log-reader.ts'
import { createSqliteReader } from '../../src/store/sqlite/reader/sqlite-reader.ts'
import { openSqliteWriter } from '../../src/store/sqlite/writer/sqlite-writer.ts'
import { verifyLog } from '../../src/store/verify-log.ts'
import { createChain } from './entries.ts'
import { allowBlocks, packAll, unpackFor } from './packed-store.ts'

const account = (id: string) => ({ type: 'bank_account', id })
const packing = { newestEvents: 0, charactersMin: 400 }

t.test('threads of queries and people find none of them, and copies in one piece begin after them', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { packing })
  allowBlocks(writer)
  const connection = openReadConnection(path)
  const reader = createSqliteReader(connection, path)
  const thread = openSqliteLogReader(path)
  const people = new Database(path, { readonly: true })
  unpackFor(people)
  t.teardown(() => {
    for (const one of [thread, connection, people]) one.close()
    writer.close()
  })
  const chain = createChain()
  const append = (count: number): void => {
    const from = chain.entries.length
    for (let number = 0; number < count; number += 1) chain.command(number % 2 === 0 ? 'gone' : 'left')
    write(from)
  }
  const write = (from: number): void => {
    const hardState = { term: 1, vote: null, commit: chain.entries.length }
    const one = { partition: 1, hardState, truncateFrom: null, entries: chain.entries.slice(from) }
    writer.commit({ writes: [one], snapshots: [], settings: [] })
  }
  const inView = (view: string): number =>
    Number(people.prepare(`select count(*) from ${view} where aggregate_id = 'gone'`).pluck().get())

  append(200)
  packAll(writer)
  append(40)
  while (writer.foldStep(1));
  append(40)
  t.strictSame([inView('events'), inView('recent_events') > 20], [140, true])
  while (writer.consolidateStep(account('gone')));
  const copies = connection.prepare('select count(*) from block_streams').pluck()
  t.ok(Number(copies.get()) > 0)

  writer.removeEvents(1, [{ aggregate: account('gone'), throughSequence: 140 }])
  t.equal(copies.get(), 0)
  t.strictSame([inView('events'), inView('recent_events')], [0, 0])
  const all = { afterIndex: 0, throughIndex: 999, limit: 999 }
  const idsIn = (read: typeof thread.readPartition): unknown[] => {
    const { events, throughIndex } = read(1, all)
    return [throughIndex, events.length, ...new Set(events.map(({ aggregateId }) => aggregateId))]
  }
  t.strictSame(idsIn(thread.readPartition), [280, 140, 'left'])
  t.strictSame(idsIn(reader.readPartition), [280, 140, 'left'])
  t.match(reader.eventKinds(), [{ events: 240 }], 'those in blocks count until they leave them')

  const from = chain.entries.length
  chain.command('gone', { type: 'glyn.Removed' })
  write(from)
  append(200)
  packAll(writer)
  const range = { partition: 1, fromSequence: 1, throughIndex: 999, limit: 999 }
  const events = reader.readAggregate(account('gone'), range)
  t.match([events.length, events[0]], [101, { sequence: 141, type: 'glyn.Removed' }])
  while (writer.consolidateStep(account('gone')));
  t.ok(Number(copies.get()) > 0)
  t.strictSame(reader.readAggregate(account('gone'), range), events)
  t.match(reader.eventKinds(), [
    { events: 340, aggregates: 1 },
    { events: 1, aggregates: 0 },
  ])
  t.equal(inView('events'), 101)
  t.end()
})

t.test('a reader of a database without removals does not mind that the first one comes', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path)
  const people = new Database(path, { readonly: true })
  t.teardown(() => {
    people.close()
    writer.close()
  })
  const chain = createChain()
  chain.command('gone')
  chain.command('left')
  const hardState = { term: 1, vote: null, commit: 2 }
  const write = { partition: 1, hardState, truncateFrom: null, entries: chain.entries }
  writer.commit({ writes: [write], snapshots: [], settings: [] })
  const ids = (): unknown => people.prepare('select aggregate_id from events').pluck().all()
  t.strictSame(ids(), ['gone', 'left'])
  writer.removeEvents(1, [{ aggregate: account('gone'), throughSequence: 1 }])
  t.strictSame(ids(), ['left'], 'in a view that every program can read')
  t.end()
})

/** A history in which `gone` does so much of it, and all of it is removed. */
function openRemoved(path: string, share: number) {
  const writer = openSqliteWriter(path, { packing: { newestEvents: 30, charactersMin: 2000 } })
  allowBlocks(writer)
  const connection = openReadConnection(path)
  const chain = createChain()
  chain.config(['a/s'])
  for (let number = 0; number < 300; number += 1) {
    const isGone = (number * 7) % 10 < share * 10
    chain.command(isGone ? `gone-${number % 5}` : 'left', { data: JSON.stringify({ secret: `s${number}` }) })
  }
  const write = (from: number): void => {
    const hardState = { term: 1, vote: null, commit: chain.entries.length }
    const one = { partition: 1, hardState, truncateFrom: null, entries: chain.entries.slice(from) }
    writer.commit({ writes: [one], snapshots: [], settings: [] })
  }
  write(0)
  packAll(writer)
  const texts = (): string =>
    (connection.prepare('select text from blocks order by number').pluck().all() as Buffer[])
      .map(text => inflateSync(text).toString())
      .join('')
  const remove = (): void => {
    for (const { type, id, sequence } of createSqliteReader(connection, path).aggregates({ limit: 9 })) {
      if (id === 'left') continue
      const from = chain.entries.length
      chain.command(id, { type: 'glyn.Removed' })
      write(from)
      writer.removeEvents(1, [{ aggregate: { type, id }, throughSequence: sequence }])
    }
  }
  const secretsIn = (text: string): number => text.match(/"secret"/g)?.length ?? 0
  return { writer, connection, chain, write, texts, remove, secretsIn }
}

t.test('removed events leave the texts of blocks, and come into none that is made later', t => {
  const path = join(t.testdir(), 'glyn.db')
  const { writer, connection, chain, write, texts, remove, secretsIn } = openRemoved(path, 0.7)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  const rowsIn = (table: string): unknown => connection.prepare(`select count(*) from ${table}`).pluck().get()
  const before = secretsIn(texts())
  t.ok(before > 250)
  remove()
  t.ok(Number(rowsIn('block_rewrites where is_due = 1')) > 5)
  t.equal(secretsIn(texts()), before, 'in a pause, and not before')
  packAll(writer)
  t.equal(rowsIn('block_rewrites where is_due = 1'), 0)
  const from = chain.entries.length
  for (let number = 0; number < 200; number += 1) chain.command('later')
  write(from)
  packAll(writer)
  t.equal(secretsIn(texts()), 90, 'only those that are left')

  const reader = createSqliteReader(connection, path)
  const throughIndex = chain.entries.length
  const steps = [...verifyLog(reader.log(1), { throughIndex })]
  t.equal(steps.at(-1), throughIndex)
  t.match(reader.recover(), [{ configurations: [{ index: 1 }], lastIndex: throughIndex }])
  const indexes = checkBlockIndexes(connection)
  for (let step = indexes.next(); ; step = indexes.next()) {
    if (step.done !== true) continue
    t.strictSame(step.value, [])
    break
  }
  const gone = chain.entries.filter(({ kind, index }) => kind === 'command' && index < 300)
  const unknown = gone.filter(({ payload }) => {
    const { aggregate, commandId } = decodeRecord(payload)
    return reader.readCommand(aggregate, { partition: 1, commandId, throughIndex }).length === 0
  })
  t.strictSame(unknown, [], 'every command is still known')
  t.end()
})

for (const isBehind of [true, false])
  t.test(
    `another replica takes blocks without removed events${isBehind ? ', after some that had them' : ''}`,
    t => {
      const directory = t.testdir()
      const { writer, connection, chain, remove } = openRemoved(join(directory, 'one.db'), 0.7)
      const path = join(directory, 'other.db')
      const other = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 100 } })
      allowBlocks(other)
      const reader = createSqliteReader(connection, join(directory, 'one.db'))
      const otherConnection = openReadConnection(path)
      t.teardown(() => {
        for (const one of [connection, otherConnection]) one.close()
        for (const one of [writer, other]) one.close()
      })
      const otherReader = createSqliteReader(otherConnection, path)
      const take = (bytesMax: number): void => {
        const afterIndex = otherReader.readBlocks(1, { afterIndex: 0, bytesMax: 0 }).lastIndex
        const { blocks } = reader.readBlocks(1, { afterIndex, bytesMax })
        other.takeBlocks(1, blocks)
      }
      const half = chain.entries.slice(0, 150)
      const hardState = { term: 1, vote: null, commit: 150 }
      if (isBehind) {
        take(1)
        const { lastIndex } = otherReader.recover()[0] ?? { lastIndex: 0 }
        const one = { partition: 1, hardState, truncateFrom: null, entries: half.slice(lastIndex) }
        other.commit({ writes: [one], snapshots: [], settings: [] })
      }
      remove()
      packAll(writer)
      take(1)
      take(1e9)
      const lastIndex = otherReader.recover()[0]?.lastIndex ?? 0
      t.ok(lastIndex > 250)
      const entries = reader.log(1).entries(lastIndex + 1, 999, 1e9)
      const end = { ...hardState, commit: chain.entries.length }
      other.commit({
        writes: [{ partition: 1, hardState: end, truncateFrom: null, entries }],
        snapshots: [],
        settings: [],
      })
      for (let number = 0; number < 5; number += 1) {
        const aggregate = account(`gone-${number}`)
        const range = { partition: 1, fromSequence: 1, throughIndex: 999, limit: 99 }
        const [first] = reader.readAggregate(aggregate, range)
        other.removeEvents(1, [{ aggregate, throughSequence: (first?.sequence ?? 0) - 1 }])
      }
      packAll(other)
      const all = { afterIndex: 0, throughIndex: 999, limit: 999 }
      t.strictSame(otherReader.readPartition(1, all), reader.readPartition(1, all))
      const throughIndex = chain.entries.length
      t.equal([...verifyLog(otherReader.log(1), { throughIndex })].at(-1), throughIndex)
      const kindsIn = (one: typeof reader): unknown => one.eventKinds().map(({ first: _, ...kind }) => kind)
      t.strictSame(kindsIn(otherReader), kindsIn(reader))
      t.end()
    },
  )

t.test('a damaged block keeps its removed events, ends nobody, and shows them to nobody', t => {
  const path = join(t.testdir(), 'glyn.db')
  const { writer, connection, remove, texts, secretsIn } = openRemoved(path, 0.7)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  const other = new Database(path)
  const [whole] = other
    .prepare<[], { number: number; text: Buffer }>('select number, text from blocks limit 1')
    .all()
  other.prepare("update blocks set text = x'00' where number = ?").run(whole?.number)
  remove()
  packAll(writer)
  const state = other.prepare('select is_due from block_rewrites where block = ?').pluck()
  t.equal(state.get(whole?.number), 2)
  other.prepare('update blocks set text = ? where number = ?').run(whole?.text, whole?.number)
  other.close()
  t.ok(secretsIn(texts()) > 90)
  const reader = createSqliteReader(connection, path)
  const { events } = reader.readPartition(1, { afterIndex: 0, throughIndex: 999, limit: 999 })
  t.equal(events.filter(({ data }) => data.includes('secret')).length, 90)
  t.end()
})
