// `import` loads an export into a running node, or directly into a shared store.

import { createReadStream, existsSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { counted } from '../../core/counted.ts'
import { GlynError } from '../../core/errors.ts'
import { levelOf } from '../../core/level.ts'
import type { ImportCommand } from '../../features/export/import-batch.ts'
import {
  checkExport,
  type ExportContents,
  gatherAggregates,
  type ImportOptions,
  type ImportSummary,
  type ImportTarget,
  importCommands,
  runImport,
} from '../../features/export/index.ts'
import { toFileError } from '../../machine/file-error.ts'
import { parseDateOrder, parseDecimalSeparator } from '../cell-formats.ts'
import { checkRecord } from '../check-records.ts'
import { createColumnFormats } from '../column-formats.ts'
import { addStoreOptions, type StoreFlags, withDirectStore } from '../direct-store.ts'
import { describeImportReactions } from '../import-reactions.ts'
import { type CommandContext, type Io, writeJson, writeLine } from '../io.ts'
import { parseDuration } from '../parse-arguments.ts'
import { createProgressBar } from '../progress-bar.ts'
import { readRecords } from '../read-records.ts'
import { parseColumnMappings } from '../record-columns.ts'
import { showText } from '../show-value.ts'
import { untilStopped } from '../stopping.ts'
import { addTargetOptions, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node import events.ndjson
  $ gunzip < events.ndjson.gz | glyn-node import -

  # Write to PostgreSQL directly, before nodes use it
  $ glyn-node import events.ndjson --store postgres://db/bank

  # Only verify the file; this needs no node
  $ glyn-node import --check events.ndjson

  # Import your own records as events, with their original times
  $ glyn-node import members.csv --records --type member --event Joined

  # Map columns that have other names
  $ glyn-node import log.csv --records --type permit --column id=case:concept:name --column event=concept:name --column time=time:timestamp

  # Say how to read ambiguous values such as 01/02/2026 and 1.100
  $ glyn-node import table.csv --records --date-order dmy --decimal comma

\`import\` reads the ndjson and cloudevents formats of \`glyn-node export\`. It
verifies a file first, and refuses a truncated or altered one with the line
number. Events keep their times, versions, metadata, command ids and commands.
To resume an interrupted import, run it again: no event is written twice.

WARNING: Queries and reactions receive the events of an export like new ones. If
their side effects have already happened, start the cluster without its handlers,
activities and process managers. See docs/connect/import-and-export.md.`

const defaultTimeoutMs = 60_000

interface ImportFlags extends StoreFlags {
  readonly check?: boolean
  readonly records?: boolean
  readonly type?: string
  readonly event?: string
  readonly column?: readonly string[]
  readonly dateOrder?: string
  readonly decimal?: string
  readonly asListed?: boolean
  readonly config?: string
  readonly timeout?: string
  readonly json?: boolean
}

export function createImportCommand({ io }: CommandContext): Command {
  const command = new Command('import')
    .description('Imports an export, or your own records, into a running cluster.')
    .argument('<file>', 'the file to read, or - for stdin')
    .option('--check', 'only verify the file; with --records, also validate it against config/aggregates')
    .option('--records', 'read CSV or JSON records instead of an export; each row becomes one past event')
    .option('--type <type>', 'with --records: the aggregate type, if no column has it')
    .option('--event <event>', 'with --records: the event type, if no column has it')
    .option(
      '--column <field=header>',
      'with --records: read this field from the column with this header; field:=header for JSON values; repeatable',
      (value: string, before: readonly string[] = []) => [...before, value],
    )
    .option(
      '--date-order <order>',
      'with --records: dmy, mdy or ymd, for dates such as 01/02/2026 (default: inferred from the column)',
    )
    .option(
      '--decimal <separator>',
      'with --records: point or comma, for numbers such as 1,100 (default: inferred from each column)',
    )
    .option('--as-listed', 'with --records: keep the order of the file, even if the times contradict it')
    .option('--timeout <time>', 'how long to keep retrying while the node is unreachable (default: 60s)')
    .option('--json', 'print the summary as JSON')
    .addHelpText('after', examples)
  return addStoreOptions(addTargetOptions(command)).action(async (file: string, flags: ImportFlags) => {
    const timeoutMs =
      flags.timeout === undefined ? defaultTimeoutMs : parseDuration('--timeout', flags.timeout)
    const input = await openInput(io, file)
    if (flags.records !== true && (flags.type ?? flags.event) !== undefined)
      throw new GlynError(
        'INVALID_ARGUMENT',
        '--type and --event need --records, because an export already contains the types',
      )
    if (flags.records !== true && flags.column !== undefined)
      throw new GlynError('INVALID_ARGUMENT', '--column needs --records, because an export has no columns.')
    if (flags.records !== true && (flags.dateOrder ?? flags.decimal) !== undefined)
      throw new GlynError(
        'INVALID_ARGUMENT',
        '--date-order and --decimal need --records, because an export has fixed formats.',
      )
    const again = 'run the command again to resume; no event is written twice'
    if (flags.records === true)
      return await untilStopped(io, again, signal => importRecords(io, flags, input, { signal, timeoutMs }))
    await untilStopped(io, again, async signal => {
      const types = new Set<string>()
      // Validate a file before writing anything. A stream is validated block by block as it arrives.
      if (flags.check === true || input.isFile) {
        const contents = await withBar(io, input, 'checking', onProgress =>
          checkExport(input.open(), input.name, {
            signal,
            onProgress,
            onEvent: ({ aggregate }) => types.add(aggregate.type),
          }),
        )
        if (flags.check === true) return await printContents(io, flags, input.name, contents)
      }
      const fill = async (target: ImportTarget): Promise<void> => {
        const summary = await withBar(io, input, 'importing', onProgress =>
          runImport(input.open(), input.name, target, { signal, timeoutMs, onProgress }),
        )
        await printSummary(io, flags, input.name, summary)
      }
      if (await fillSharedStore(flags, fill)) return
      await withControlClient(io, flags, async client => {
        const warning = await describeImportReactions(client, input.isFile ? types : null, {
          signal,
          timeoutMs,
        })
        if (warning !== null) await writeLine(io.stderr, `warning: ${showText(warning)}`)
        await fill(client)
      })
    })
  })
}

/** Returns false if the flags name no shared store. */
const fillSharedStore = (
  flags: ImportFlags,
  fill: (target: ImportTarget) => Promise<void>,
): Promise<boolean> =>
  withDirectStore(flags, async opened => {
    const { sharedTarget } = await import('../../features/export/shared-store.ts')
    await fill(sharedTarget(opened))
  })

/**
 * Loads the aggregate definitions of a config directory. Throws INVALID_ARGUMENT if an explicitly named directory has
 * none.
 */
async function definitionsIn(io: Io, named?: string): Promise<ReadonlyMap<string, AnyAggregate>> {
  const configDirectory = resolve(io.cwd, named ?? io.env['GLYN_CONFIG'] ?? 'config')
  if (!existsSync(join(configDirectory, 'aggregates'))) {
    if (named === undefined) return new Map()
    throw new GlynError('INVALID_ARGUMENT', `--config is ${named}; allowed: a folder with aggregates/`)
  }
  const { bindings, problems } = await gatherAggregates({ configDirectory, aggregates: [] })
  for (const problem of problems) await writeLine(io.stderr, `not used for the check: ${showText(problem)}`)
  return new Map([...bindings].map(([type, { definition }]) => [type, definition]))
}

/** The level of the first release whose handlers and processes skip imported historical records. */
const pastLevel = 3

async function importRecords(
  io: Io,
  flags: ImportFlags,
  input: Input,
  options: Pick<ImportOptions, 'signal' | 'timeoutMs'>,
): Promise<void> {
  const { type, event, asListed = false } = flags
  if ((flags.store ?? flags.scope ?? flags.partitions) !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--records cannot be combined with --store, because only a running node can check that no older release would react to the records. Name a node with --data-dir or --url instead',
    )
  const formats = createColumnFormats({
    dateOrder: flags.dateOrder === undefined ? undefined : parseDateOrder(flags.dateOrder),
    decimal: flags.decimal === undefined ? undefined : parseDecimalSeparator(flags.decimal),
  })
  async function* open(): AsyncGenerator<Uint8Array> {
    for await (const part of input.open()) {
      options.signal.throwIfAborted()
      yield part
    }
  }
  const recordOptions = {
    ...(type === undefined ? {} : { type }),
    ...(event === undefined ? {} : { event }),
    columns: parseColumnMappings(flags.column ?? []),
    asListed,
    formats,
    ...(input.isFile ? { reopen: open } : {}),
  }
  let older = { count: 0, firstLine: 0 }
  async function* read(onProgress: OnProgress): AsyncGenerator<ImportCommand> {
    older = { count: 0, firstLine: 0 }
    const onOlder = (line: number): void => {
      older = { count: older.count + 1, firstLine: older.firstLine || line }
    }
    const progress = { events: 0, bytes: 0 }
    async function* countedChunks(): AsyncGenerator<Uint8Array> {
      for await (const part of open()) {
        onProgress(progress)
        progress.bytes += part.length
        yield part
      }
    }
    for await (const command of readRecords(countedChunks(), { ...recordOptions, onOlder })) {
      progress.events += 1
      yield command
    }
  }
  const formatsField = (): object => (formats.list().length === 0 ? {} : { formats: formats.list() })
  const printRemarks = async (): Promise<void> => {
    for (const { isAssumed, message } of formats.list())
      await writeLine(io.stderr, `${isAssumed ? 'warning' : 'note'}: ${showText(message)}`)
    const { count, firstLine } = older
    if (count === 0) return
    const text = `${count} records are older than the previous record of their aggregate, first in line ${firstLine}`
    await writeLine(io.stderr, `${text}; they keep the order of the file`)
  }
  // Validate a file before writing anything. A stream is validated as it arrives.
  if (flags.check === true || input.isFile) {
    let events = 0
    const definitions =
      flags.check === true ? await definitionsIn(io, flags.config) : new Map<string, AnyAggregate>()
    await withBar(io, input, 'checking', async onProgress => {
      for await (const command of read(onProgress)) {
        checkRecord(definitions, command)
        events += command.events.length
      }
    })
    await printRemarks()
    if (flags.check === true)
      return await (flags.json === true
        ? writeJson(io.stdout, { file: input.name, events, ...formatsField() })
        : writeLine(
            io.stdout,
            `${input.name} has ${counted(events, 'record, and it is', 'records, and all are')} valid`,
          ))
  }
  await withControlClient(io, flags, async client => {
    if (levelOf((await client.status()).cluster) < pastLevel) {
      const text =
        'some members run an older release, or did within the last hour, and its handlers would react to the records'
      throw new GlynError('UNAVAILABLE', `${text}; \`glyn-node status\` shows when the upgrade is complete`)
    }
    const summary = await withBar(io, input, 'importing', onProgress =>
      importCommands(read(onProgress), input.name, client, options),
    )
    if (!input.isFile) await printRemarks()
    if (flags.json === true)
      return await writeJson(io.stdout, { file: input.name, ...summary, ...formatsField() })
    const before = summary.there === 0 ? '' : `; ${summary.there} were already imported`
    await writeLine(
      io.stdout,
      `${counted(summary.events, 'record')} from ${input.name}: ${counted(summary.appended, 'event')} written${before}`,
    )
  })
}

interface Input {
  readonly name: string
  readonly isFile: boolean
  readonly bytes: number
  open(): AsyncIterable<Uint8Array>
}

async function openInput(io: Io, file: string): Promise<Input> {
  if (file === '-') return { name: 'stdin', isFile: false, bytes: 0, open: () => io.stdin }
  const path = resolve(io.cwd, file)
  try {
    const found = await stat(path)
    return {
      name: file,
      isFile: found.isFile(),
      bytes: found.size,
      open: () => createReadStream(path, { highWaterMark: 1024 * 1024 }),
    }
  } catch (error) {
    throw toFileError(error, file)
  }
}

type OnProgress = NonNullable<ImportOptions['onProgress']>

async function withBar<Result>(
  io: Io,
  { bytes, name }: Input,
  what: string,
  work: (onProgress: OnProgress) => Promise<Result>,
): Promise<Result> {
  const bar = createProgressBar(io, what)
  try {
    return await work(progress => bar.update(progress.bytes, bytes, `${progress.events} events`))
  } catch (error) {
    throw toFileError(error, name)
  } finally {
    bar.stop()
  }
}

async function printContents(
  io: Io,
  flags: ImportFlags,
  name: string,
  contents: ExportContents,
): Promise<void> {
  if (flags.json === true) return await writeJson(io.stdout, { file: name, ...contents })
  const { header, events, commands, hash, token } = contents
  const types = header.types === null ? '' : `, only of ${header.types.join(', ')}`
  const lines = [
    `${name} is intact: ${counted(events, 'event')} of ${counted(commands, 'command')}${types}`,
    `hash   ${hash}`,
    `token  ${token === '' ? 'none' : token}`,
  ]
  await writeLine(io.stdout, lines.join('\n'))
}

async function printSummary(io: Io, flags: ImportFlags, name: string, summary: ImportSummary): Promise<void> {
  if (flags.json === true) return await writeJson(io.stdout, { file: name, ...summary })
  const { events, commands, appended, there, hash } = summary
  const before = there === 0 ? '' : `; ${there} were already imported`
  const lines = [
    `${counted(events, 'event')} of ${counted(commands, 'command')} from ${name}: ${counted(appended, 'command')} written${before}`,
    `hash   ${hash}`,
  ]
  await writeLine(io.stdout, lines.join('\n'))
}
