// Measures costs that must not grow with the amount of existing data, each at two sizes.

import { execFile } from 'node:child_process'
import { createWriteStream, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { NodeApi } from '../src/api/node-api.ts'
import { readRecords } from '../src/cli/import/read-records.ts'
import { formatTable } from '../src/cli/output/table.ts'
import { importCommands } from '../src/features/export/run-import.ts'
import { openReadConnection } from '../src/store/sqlite/reader/sqlite-connection.ts'
import { preparePartitionReader } from '../src/store/sqlite/reader/sqlite-log-reader.ts'
import { openSqliteWriter } from '../src/store/sqlite/writer/sqlite-writer.ts'
import { createChain } from '../test/store/entries.ts'
import { executable } from '../test/support/executable.ts'
import { createMemoryIo } from '../test/support/memory-io.ts'
import { startLibraryNode } from './nodes.ts'
import { type Figure, formatCount, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const numbers = `
import { defineAggregate } from 'glyn-node'
interface Numbers { of: Record<string, number> }
export default defineAggregate({
  type: 'numbers',
  emptyState: { of: {} } as Numbers,
  events: ['Filled', 'Noted'],
  handle: (_: Numbers, { type, data }: { type: string; data: { id: string; count: number } }) =>
    ({ type: type === 'Fill' ? 'Filled' : 'Noted', data }),
  apply(state: Numbers, { type, data }: { type: string; data: { id: string; count: number } }) {
    if (type === 'Filled') for (let id = 0; id < data.count; id += 1) state.of['article-' + id] = id
    else state.of[data.id] = (state.of[data.id] ?? 0) + 1
    return state
  },
})
`

async function timeOf(work: () => unknown): Promise<number> {
  const beganAt = performance.now()
  await work()
  return performance.now() - beganAt
}

async function repeated(times: number, work: () => unknown): Promise<number> {
  const found: number[] = []
  for (let time = 0; time < times; time += 1) found.push(await timeOf(work))
  return median(found, Number)
}

/** Returns the median milliseconds of sequential commands. */
async function commandCost(node: NodeApi, ids: number): Promise<number> {
  const execute = (type: string, data: object) => node.execute('numbers', `of-${ids}`, { type, data })
  await execute('Fill', { count: ids })
  let next = 0
  return await repeated(200, () => {
    next += 1
    return execute('Note', { id: `article-${next}` })
  })
}

/** Returns the seconds for importing the same records again, and the longest latency of a concurrent command. */
async function importCost(node: NodeApi, name: string, aggregates: number, again: number) {
  const options = { signal: new AbortController().signal, timeoutMs: 60_000 }
  const importRows = (count: number) => {
    const source = async function* () {
      yield 'id,time,amount:=\n'
      for (let row = 0; row < count; row += 1) yield `${name}-${row},2019-03-01,1\n`
    }
    const records = readRecords(source(), { type: 'numbers', event: 'Noted' })
    return importCommands(records, name, node, options)
  }
  await importRows(aggregates)
  let isOver = false
  let longestMs = 0
  const beside = (async () => {
    while (!isOver) {
      const note = { type: 'Note', data: { id: 'a' } }
      longestMs = Math.max(longestMs, await timeOf(() => node.execute('numbers', 'beside', note)))
    }
  })()
  const seconds = (await timeOf(() => importRows(again))) / 1000
  isOver = true
  await beside
  return { seconds, longestMs }
}

const run = promisify(execFile)

/** Commands per second. */
async function batchPace(folder: string, lines: number): Promise<number> {
  const file = join(folder, `${lines}.ndjson`)
  const note = { type: 'numbers', id: `batch-${lines}`, command: 'Note', data: { id: 'a' } }
  writeFileSync(file, `${JSON.stringify(note)}\n`.repeat(lines))
  const dataDir = join(folder, 'library-node')
  const argv = [executable, 'send-command', '--batch', file, '--data-dir', dataDir]
  const { stdout } = await run(process.execPath, argv)
  const [, accepted, seconds] = /^(\d+) accepted, 0 rejected, 0 failed in ([\d.]+) s/.exec(stdout) ?? []
  if (Number(accepted) !== lines) throw new Error(`send-command --batch: ${stdout}`)
  return lines / Number(seconds)
}

/** Returns the peak megabytes of a process that reads a CSV file with this many rows. */
async function tableMemory(folder: string, rows: number): Promise<number> {
  const file = join(folder, `${rows}.csv`)
  const lines = function* () {
    yield 'id,time,title,note\n'
    for (let row = 0; row < rows; row += 1)
      yield `member-${row % 1000},2019-03-01,"Title, ${row}",a note that is some sixty characters long as people write them\n`
  }
  await pipeline(Readable.from(lines()), createWriteStream(file))
  const reader = fileURLToPath(new URL('../src/cli/import/read-records.ts', import.meta.url))
  const code = `import { createReadStream } from 'node:fs'
const { readRecords } = await import(${JSON.stringify(reader)})
for await (const _ of readRecords(createReadStream(${JSON.stringify(file)}), { type: 'a', event: 'E' }));
console.log(process.resourceUsage().maxRSS / 1024)`
  const { stdout } = await run(process.execPath, ['--input-type=module', '-e', code])
  return Number(stdout)
}

/** Returns the microseconds in which a query reads one event, while this many rows are in the tail table. */
async function readCost(folder: string, waiting: number): Promise<number> {
  const path = join(folder, `waiting-${waiting}.db`)
  const writer = openSqliteWriter(path)
  const chain = createChain()
  const append = (rows: number): number => {
    const from = chain.entries.length
    for (let row = 1; row < rows; row += 1) chain.noop()
    chain.command('a')
    const entries = chain.entries.slice(from)
    const writes = [{ partition: 1, hardState: null, truncateFrom: null, entries }]
    writer.commit({ writes, snapshots: [], settings: [] })
    return chain.entries.length
  }
  let afterIndex = append(waiting)
  const connection = openReadConnection(path)
  const read = preparePartitionReader(connection)
  read(1, { afterIndex: 0, throughIndex: afterIndex, limit: 10 })
  const found: number[] = []
  for (let time = 0; time < 200; time += 1) {
    const throughIndex = append(1)
    found.push(await timeOf(() => read(1, { afterIndex, throughIndex, limit: 10 })))
    afterIndex = throughIndex
  }
  connection.close()
  writer.close()
  return median(found, Number) * 1000
}

await runPart(async ({ folder, costsShare: share }, cleanUp) => {
  const aggregates = join(folder, 'config', 'aggregates')
  mkdirSync(aggregates, { recursive: true })
  writeFileSync(join(aggregates, 'numbers.ts'), numbers)
  const node = await startLibraryNode(folder, cleanUp, { control: true })
  const rows: Row[] = []
  const add = async (
    label: string,
    unit: Figure['unit'],
    [small, large]: readonly [number, number],
    measure: (size: number) => Promise<number>,
  ): Promise<void> => {
    rows.push(
      row('costs', label, {
        'small n': plain(small),
        'at small n': { value: await measure(small), unit },
        'large n': plain(large),
        'at large n': { value: await measure(large), unit },
      }),
    )
  }
  const shared = (size: number): number => Math.round(size * share)
  await add('a command to an aggregate whose state maps n ids', 'ms', [600, shared(60_000)], size =>
    commandCost(node, size),
  )
  await add(
    'commands per second to one aggregate, in a batch of n',
    '',
    [shared(2000), shared(20_000)],
    size => batchPace(folder, size),
  )
  await add('a query reads one event, with n rows in the tail table', 'µs', [100, 9000], size =>
    readCost(folder, size),
  )
  await add('memory to read a CSV file with n rows', 'MB', [shared(60_000), shared(600_000)], size =>
    tableMemory(folder, size),
  )
  await add('formatting a table with n rows', 'ms', [shared(10_000), shared(100_000)], size =>
    timeOf(() => formatTable(createMemoryIo(folder), ['id', 'n'], Array(size).fill(['some id', '7']))),
  )
  const longestMs = new Map<number, number>()
  const sizes = [shared(10_000), shared(100_000)] as const
  await add(
    `importing ${formatCount(shared(10_000))} records again, with n aggregates`,
    's',
    sizes,
    async size => {
      const found = await importCost(node, `m${size}`, size, shared(10_000))
      longestMs.set(size, found.longestMs)
      return found.seconds
    },
  )
  await add(
    'the slowest command during that import',
    'ms',
    sizes,
    async size => longestMs.get(size) ?? Number.NaN,
  )
  return rows
})
