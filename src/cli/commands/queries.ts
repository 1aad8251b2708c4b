// `queries` shows the status of queries (projections), and rebuilds, pauses and resumes them.
import { SingleBar } from 'cli-progress'
import { Command } from 'commander'
import type { QueryStatus } from '../../api/queries-api.ts'
import { suggesting } from '../../api/suggest.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { pause } from '../../time/waiting.ts'
import { asCalled } from '../as-called.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../dead-letters.ts'
import {
  type CommandContext,
  createPaint,
  type Io,
  onTerminal,
  ownEscape,
  write,
  writeJson,
  writeLine,
} from '../io.ts'
import { formatCount, formatQueries } from '../queries-table.ts'
import { showText } from '../show-value.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node queries                       all of them: state, how far behind, how fast, what is wrong
  $ glyn-node queries --watch               again every second
  $ glyn-node queries rebuild balance       from the first event, beside the old one
  $ glyn-node queries pause balance
  $ glyn-node queries parked

behind: entries (of one command each) that it has not seen. seconds: the age of the oldest of them.`

type QueriesFlags = TargetFlags & { readonly json?: boolean; readonly watch?: boolean }

export function createQueriesCommand(context: CommandContext): Command {
  const { io } = context
  const queries = new Command('queries')
    .description('Shows how the queries (read models) of the node are, and changes what they do.')
    .option('--watch', 'show it again every second')
    .option('--json', 'JSON for programs')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(queries).action(async (flags: QueriesFlags) => {
    const [other] = queries.args
    if (other !== undefined) {
      const names = queries.commands.map(command => command.name()).join(', ')
      const text = `queries has no command ${JSON.stringify(other)}; allowed: ${names}, or nothing to list them`
      throw new GlynError('INVALID_ARGUMENT', text)
    }
    const show = flags.watch === true ? watchQueries : listQueries
    await withControlClient(io, flags, client => show(io, client, flags.json === true))
  })
  queries
    .addCommand(createQueriesRebuildCommand(context))
    .addCommand(createQueriesPauseCommand(context, 'pause'))
    .addCommand(createQueriesPauseCommand(context, 'resume'))
  return addDeadLetterCommands(queries, context, deadLetters)
}

const deadLetters: DeadLetterCommandSpec = {
  owner: 'query',
  listed: 'parked',
  list: {
    description: 'Lists the events that queries failed at and put aside, and those held back behind them.',
    examples: `
Examples:
  $ glyn-node queries parked                       of every query
  $ glyn-node queries parked balance --verbose     with the stack of each error

An entry is what one command stored. One that failed is shown with its error; one that is held waits behind a failed one of
the same aggregate. \`queries retry\` has them handled again, \`queries drop\` discards them.`,
  },
  retry: {
    description:
      'Has parked events handled again on every node, in order; those held back behind them follow.',
    examples: `
Examples:
  $ glyn-node queries retry balance acc-1      what is parked of this aggregate, in order
  $ glyn-node queries retry balance 3:17       this entry, and what is held behind it
  $ glyn-node queries retry balance --all

Each entry leaves the table in the transaction of what its handling wrote. Exit code 1 when the handler failed again, or a node did
not answer.`,
  },
  drop: {
    description: 'Discards parked events on every node: the read model will never have seen them.',
    examples: `
Examples:
  $ glyn-node queries drop balance 3:17        this entry; what is held behind it is handled
  $ glyn-node queries drop balance acc-1       everything that is parked of this aggregate
  $ glyn-node queries drop balance --all --yes

The history keeps the events; the read model never sees them, until it is built again.`,
  },
  chosenBy: 'an entry (3:17) or an aggregate (acc-1, or bank_account/acc-1)',
  retried: 'handled',
  timeout: '60s',
  hasStacks: true,
  toJson: (query, list) => ({ query, ...list }),
}

// `queries pause` and `queries resume`. A paused query receives no events but still answers.

function createQueriesPauseCommand({ io }: CommandContext, action: 'pause' | 'resume'): Command {
  return new Command(action)
    .description(
      action === 'pause'
        ? 'Lets a query see no more events, also after a restart, until it is resumed. It keeps answering.'
        : 'Lets a paused query go on.',
    )
    .argument('<query>', 'the name of the query')
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<TargetFlags & { readonly json?: boolean }>()
      await withControlClient(io, flags, async client => {
        const query = await suggesting({ UNKNOWN_QUERY: name }, client.queries[action](name))
        if (flags.json === true) await writeJson(io.stdout, query)
        else if (action === 'resume')
          await writeLine(io.stdout, `${name} goes on, ${query.lag} entries behind`)
        else
          await writeLine(
            io.stdout,
            asCalled(io, `${name} is paused and keeps answering; glyn-node queries resume ${name}`),
          )
      })
    })
}

// `queries` without a subcommand lists all queries, once or repeatedly.

const watchMs = 1000
const toTop = `${ownEscape}[H`
const clearBelow = `${ownEscape}[J`
const clearLine = `${ownEscape}[K`

async function listQueries(io: Io, client: ControlClient, isJson: boolean): Promise<void> {
  const queries = await client.queries.list()
  if (isJson) await writeJson(io.stdout, queries)
  else await write(io.stdout, formatQueries(io, queries))
}

/**
 * Refreshes every second until a stop signal. A terminal is redrawn in place. Otherwise only changes are printed, with
 * `--json` as one array per line. Polling continues while the node is down.
 */
async function watchQueries(io: Io, client: ControlClient, isJson: boolean): Promise<void> {
  const stop = new AbortController()
  const unsubscribe = io.onStopSignal(() => stop.abort())
  const inPlace = !isJson && io.stdout.isTTY === true
  let last = ''
  try {
    if (inPlace) await write(io.stdout, `${toTop}${clearBelow}`)
    while (!stop.signal.aborted) {
      const text = await poll(io, client, isJson)
      if (inPlace) {
        const now = new Date().toTimeString().slice(0, 8)
        const note = createPaint(io, io.stdout)('dim', `${now}, every second; Ctrl-C ends`)
        await write(
          io.stdout,
          `${toTop}${`${text}\n${note}\n`.replaceAll('\n', `${clearLine}\n`)}${clearBelow}`,
        )
      } else if (text !== last) {
        await write(io.stdout, isJson ? text : `${text}\n`)
        last = text
      }
      await pause(systemClock, watchMs, stop.signal)
    }
  } finally {
    unsubscribe()
  }
}

async function poll(io: Io, client: ControlClient, isJson: boolean): Promise<string> {
  try {
    const queries = await client.queries.list()
    return isJson ? `${JSON.stringify(queries)}\n` : formatQueries(io, queries)
  } catch (error) {
    if (!isGlynError(error) || (!error.retryable && error.code !== 'NODE_NOT_RUNNING')) throw error
    if (isJson) return `${JSON.stringify({ error: { code: error.code, message: error.message } })}\n`
    return `${createPaint(io, io.stdout)('yellow', showText(error.message))}\n`
  }
}

// `queries rebuild` builds a new read model alongside the old one.

const queriesRebuildExamples = `
Examples:
  $ glyn-node queries rebuild balance
  $ glyn-node queries rebuild balance --no-wait

The old read model answers until the new one has seen every event; then they change places. Ctrl-C ends only this command;
the node goes on, also after a restart: \`glyn-node queries --watch\` shows how far it is.`

interface RebuildFlags extends TargetFlags {
  readonly wait: boolean
  readonly json?: boolean
}

const pollIntervalMs = 200

function createQueriesRebuildCommand({ io }: CommandContext): Command {
  return new Command('rebuild')
    .description('Builds the read model of a query again from the first event, beside the old one.')
    .argument('<query>', 'the name of the query')
    .option('--no-wait', 'do not wait until it is built')
    .addHelpText('after', queriesRebuildExamples)
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<RebuildFlags>()
      await withControlClient(io, flags, async client => {
        const begun = await suggesting({ UNKNOWN_QUERY: name }, client.queries.rebuild(name))
        if (flags.wait) {
          await waitForBuild(io, client, { name, isJson: flags.json === true })
        } else if (flags.json === true) await writeJson(io.stdout, { event: 'building', query: begun })
        else
          await writeLine(
            io.stdout,
            asCalled(io, `${name} is being built again; glyn-node queries --watch shows how far it is`),
          )
      })
    })
}

async function waitForBuild(
  io: Io,
  client: ControlClient,
  { name, isJson }: { readonly name: string; readonly isJson: boolean },
): Promise<void> {
  const stop = new AbortController()
  const unsubscribe = io.onStopSignal(signal =>
    stop.abort(
      new GlynError(
        'UNAVAILABLE',
        `stopped by ${signal}; the node goes on building: glyn-node queries --watch`,
      ),
    ),
  )
  const startedAt = performance.now()
  const report = isJson ? createJsonReport(io) : createBar(io, name)
  try {
    for (;;) {
      const query = (await client.queries.list()).find(one => one.name === name)
      if (query === undefined)
        throw new GlynError('UNKNOWN_QUERY', `query ${name} is gone: was its file removed?`)
      if (query.building === null) {
        report.close()
        const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
        if (isJson) await writeJson(io.stdout, { event: 'built', query })
        else await writeLine(io.stdout, `${name} is built again, in ${seconds} s; the new read model answers`)
        return
      }
      const { state, lastError } = query.building
      if (state === 'stopped' || state === 'failed') {
        const why = lastError?.message ?? 'for no reason that is known'
        throw new GlynError(
          'QUERY_FAILED',
          `query ${name} was not built again: ${why}. The old read model goes on`,
        )
      }
      if (query.building.hasTooManyParked === true) {
        const todo = `The old read model keeps answering; see \`glyn-node queries parked ${name}\``
        throw new GlynError(
          'QUERY_FAILED',
          `the rebuild of query ${name} does not take over: ${query.building.reason}. ${todo}`,
        )
      }
      report.show(query.building)
      await pause(systemClock, pollIntervalMs, stop.signal)
      stop.signal.throwIfAborted()
    }
  } finally {
    report.close()
    unsubscribe()
  }
}

interface Report {
  show(building: NonNullable<QueryStatus['building']>): void
  close(): void
}

/** Prints a line only when the progress has changed. */
function createJsonReport(io: Io): Report {
  let last = ''
  return {
    show({ progress, ratePerSecond, lastError }) {
      const line = JSON.stringify({ event: 'building', progress, ratePerSecond, lastError })
      if (line !== last) void writeLine(io.stdout, line)
      last = line
    },
    close() {},
  }
}

function createBar(io: Io, name: string): Report {
  if (io.stderr.isTTY !== true) return { show() {}, close() {} }
  // The bar writes to the stream directly, bypassing `write`.
  const paint = (style: 'cyan' | 'yellow', text: string): string =>
    onTerminal(createPaint(io, io.stderr)(style, text))
  const bar = new SingleBar({
    stream: io.stderr as NodeJS.WritableStream,
    format: `${name}  ${paint('cyan', '{bar}')}  {percentage}%  {done} of {all}  {rate}/s  {trouble}`,
    hideCursor: true,
    clearOnComplete: true,
  })
  let isStarted = false
  return {
    show({ progress, ratePerSecond, lastError }) {
      const fields = {
        done: formatCount(progress.done),
        all: formatCount(progress.total),
        rate: formatCount(ratePerSecond),
        trouble: lastError === null ? '' : paint('yellow', showText(lastError.message)),
      }
      if (!isStarted) bar.start(progress.total, progress.done, fields)
      isStarted = true
      bar.setTotal(progress.total)
      bar.update(progress.done, fields)
    },
    close() {
      if (isStarted) bar.stop()
      isStarted = false
    },
  }
}
