// `export` writes a store's events as JSON lines, for other tools or for import into another store.
import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { Command, Option } from 'commander'
import { controlSocketName } from '../../api/control-socket.ts'
import { subscribeOptions } from '../../api/subscribe-options.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { noOrder } from '../../core/event-order.ts'
import { parseToken } from '../../core/token.ts'
import { type ExportFormatName, exportFormats } from '../../features/export/export-format.ts'
import {
  type EventSource,
  type ExportSummary,
  exportToFile,
  exportToStream,
  runningSource,
} from '../../features/export/index.ts'
import { openStoppedSource } from '../../features/export/stopped-source.ts'
import { addStoreOptions, type StoreFlags, withDirectStore } from '../direct-store.ts'
import { type CommandContext, createPaint, type Io, writeData, writeJson, writeLine } from '../io.ts'
import { addFlags, readFlags } from '../option-flags.ts'
import { createProgressBar } from '../progress-bar.ts'
import { untilStopped } from '../stopping.ts'
import { addTargetOptions, openControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node export events.ndjson                               everything, from the node of ./data
  $ glyn-node export events.ndjson --data-dir ./old              from a folder; no node has to run there
  $ glyn-node export events.ndjson --store postgres://db/bank    from PostgreSQL, also while nodes use it
  $ glyn-node export accounts.ndjson --type bank_account
  $ glyn-node export today.ndjson --upcast                       with today's names and versions of events
  $ glyn-node export later.ndjson --from 3:17,5:2                what came after a token, as an export says it at its end
  $ glyn-node export events.ndjson --format cloudevents          CloudEvents 1.0, one per line
  $ glyn-node export - | gzip > events.ndjson.gz

One JSON object per line. The lines between the events prove that the file is whole; \`glyn-node import --check\` looks.
Run it again after an interruption: it goes on where it was. Events of your aggregates are exported, and nothing that
glyn-node keeps for itself: where handlers, processes and queries are. \`glyn-node backup\` has that, too.
docs/moving.md tells more.`

const collect = (value: string, before: readonly string[] = []): string[] => [...before, value]

interface ExportFlags extends StoreFlags {
  readonly format: ExportFormatName
  readonly type?: readonly string[]
  readonly upcast?: boolean
  readonly order?: 'cluster'
  readonly from?: string
  readonly json?: boolean
}

export function createExportCommand({ io }: CommandContext): Command {
  const command = new Command('export')
    .description('Writes the events of a store to a file, from a running node or a stopped one.')
    .argument('<file>', 'where to; - for stdout')
    .addOption(
      new Option('--format <format>', 'how events are written').choices(exportFormats).default('ndjson'),
    )
    .option('--type <type>', 'only aggregates of this type; several times', collect)
    .option('--upcast', 'events as the code of the node has them now, in version and name, not as stored')
    .option('--from <token>', 'only what came after this token')
    .option('--json', 'the summary as one JSON object (on stderr when the events are on stdout)')
    .addHelpText('after', examples)
  addFlags(command, { order: subscribeOptions.order })
  return addStoreOptions(addTargetOptions(command)).action(async (file: string, flags: ExportFlags) => {
    const from = flags.from ?? ''
    parseToken(from)
    const advice = file === '-' ? 'the output is cut off' : 'run it again, and it goes on where it was'
    await untilStopped(io, advice, async signal => {
      const bar = createProgressBar(io, 'exporting')
      try {
        let summary: ExportSummary | undefined
        await withEventSource(io, flags, async source => {
          const options = {
            format: flags.format,
            from,
            types: flags.type ?? null,
            signal,
            onProgress: (progress: { events: number; done: number; total: number }) =>
              bar.update(progress.done, progress.total, `${progress.events} events`),
          }
          summary = await (file === '-'
            ? exportToStream(source, text => writeData(io.stdout, text), options)
            : exportToFile(source, resolve(io.cwd, file), options))
        })
        bar.stop()
        if (summary !== undefined) await printSummary(io, file, flags, summary)
      } finally {
        bar.stop()
      }
    })
  })
}

async function printSummary(io: Io, file: string, flags: ExportFlags, summary: ExportSummary): Promise<void> {
  const output = file === '-' ? io.stderr : io.stdout
  if (flags.json === true) return await writeJson(output, { file, ...summary })
  const { events, commands, hash, token, resumedAfter, remarks } = summary
  const paint = createPaint(io, io.stderr)
  for (const remark of remarks) await writeLine(io.stderr, `${paint('yellow', 'not exported:')} ${remark}`)
  const resumed = resumedAfter === 0 ? '' : `, ${resumedAfter} of them before the interruption`
  const lines = [
    `${events} events of ${commands} commands in ${file === '-' ? 'this export' : file}${resumed}`,
    `hash   ${hash}`,
    `token  ${token === '' ? 'none' : token}`,
  ]
  await writeLine(output, lines.join('\n'))
}

// `export` reads from a shared store, from the selected node, or from its data directory if the node is not running.

async function withEventSource(
  io: Io,
  flags: StoreFlags & Pick<ExportFlags, 'upcast' | 'order'>,
  call: (source: EventSource) => Promise<void>,
): Promise<void> {
  const { upcast = false } = flags
  const { order } = readFlags({ order: subscribeOptions.order }, flags) as Pick<ExportFlags, 'order'>
  const isShared = await withDirectStore(flags, async opened => {
    if (upcast) throw needsNode('a store by itself')
    if (order !== undefined) throw new GlynError('INVALID_ARGUMENT', noOrder)
    const { sharedSource } = await import('../../features/export/shared-store.ts')
    await call(await sharedSource(opened))
  })
  if (isShared) return
  const client = await openControlClient(io, flags)
  try {
    let source: EventSource
    try {
      source = await runningSource(client, { upcast, ...(order === undefined ? {} : { order }) })
    } catch (error) {
      const directory = dirname(client.name)
      const isThere = client.name.endsWith(controlSocketName) && existsSync(join(directory, 'glyn.db'))
      if (!hasCode(error, 'NODE_NOT_RUNNING') || !isThere) throw error
      if (upcast) throw needsNode(`${directory}, where no node runs,`)
      if (order !== undefined)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `--order ${order}: no node runs on ${directory}, and only a node knows the end of that order; start it first`,
        )
      await callStopped(io, directory, call)
      return
    }
    await call(source)
  } finally {
    await client.close()
  }
}

/** Only a running node has the upcasting code. */
const needsNode = (source: string): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `--upcast: ${source} shows events only as they are stored; name a running node that has loaded the aggregates`,
  )

async function callStopped(
  io: Io,
  directory: string,
  call: (source: EventSource) => Promise<void>,
): Promise<void> {
  const source = openStoppedSource(directory)
  try {
    await writeLine(io.stderr, `no node runs on ${directory}: reading its database`)
    await call(source)
  } finally {
    source.close()
  }
}
