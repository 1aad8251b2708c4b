// `queries` shows the status of queries (projections), and rebuilds, verifies, pauses and resumes them.

import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { QueryStatus } from '../../api/readers/queries-api.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { formatTimeOfDay } from '../../time/local-time.ts'
import { pause } from '../../time/waiting.ts'
import { refuseOtherCommand } from '../arguments/refuse-other-command.ts'
import { describeOneNode } from '../cluster/one-node.ts'
import { untilStopped } from '../exit/stopping.ts'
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
import { asCalled } from '../output/as-called.ts'
import { createJsonProgress, createTerminalBar } from '../output/progress-bar.ts'
import { showText } from '../output/show-value.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../readers/dead-letters.ts'
import { formatCount, formatQueries } from '../readers/queries-table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'
import { createQueriesVerifyCommand } from './queries-verify.ts'

const examples = `
Examples:
  $ glyn-node queries
  $ glyn-node queries --watch
  $ glyn-node queries rebuild balance
  $ glyn-node queries verify balance
  $ glyn-node queries pause balance
  $ glyn-node queries parked

The column "behind" is the lag: the number of log entries (one per command) that
the query has not processed. "seconds" is the age of the oldest of them. "busy" is
the share of the last ten seconds in which the query worked.

Each node has its own read models, so the list, rebuild, verify, pause and resume
concern one node. See docs/build/queries.md.`

type QueriesFlags = TargetFlags & { readonly json?: boolean; readonly watch?: boolean }

export function createQueriesCommand(context: CommandContext): Command {
  const { io } = context
  const queries = new Command('queries')
    .description('Shows the state and lag of the queries (projections) on a node, and manages them.')
    .option('--watch', 'refresh every second')
    .option('--json', 'print the result as JSON')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(queries).action(async (flags: QueriesFlags) => {
    refuseOtherCommand(queries)
    const show = flags.watch === true ? watchQueries : listQueries
    await withControlClient(io, flags, client => show(io, client, flags.json === true))
  })
  queries
    .addCommand(createQueriesRebuildCommand(context))
    .addCommand(createQueriesVerifyCommand(context, changeScope))
    .addCommand(createQueriesPauseCommand(context, 'pause'))
    .addCommand(createQueriesPauseCommand(context, 'resume'))
  return addDeadLetterCommands(queries, context, deadLetters)
}

/** Each node has its own read models. These return no text for a cluster of one. */
const listScope = (client: ControlClient): Promise<string> =>
  scopeOf(client, node => `\nThis shows only ${showText(node)}. Each node has its own read models.\n`)

const changeScope = (client: ControlClient): Promise<string> =>
  scopeOf(
    client,
    node =>
      `This applies only to ${showText(node)}. Repeat it with the --url or --data-dir of each other node.\n`,
  )

const scopeOf = async (client: ControlClient, text: (node: string) => string): Promise<string> =>
  describeOneNode(await client.status({ brief: true, own: true }), text).join('')

const deadLetters: DeadLetterCommandSpec = {
  owner: 'query',
  listed: 'parked',
  list: {
    description:
      'Lists the events that queries have parked after a failure, and the events held behind them.',
    examples: `
Examples:
  $ glyn-node queries parked
  $ glyn-node queries parked balance --verbose

An entry holds the events of one command. A failed entry is shown with its
error. A held entry waits behind a failed entry of the same aggregate. Use
\`queries retry\` to process them again, or \`queries drop\` to discard them.`,
  },
  retry: {
    description: 'Retries parked events on every node, in order, followed by the events held behind them.',
    examples: `
Examples:
  $ glyn-node queries retry balance --all

  # Retry the parked entries of one aggregate, in order
  $ glyn-node queries retry balance acc-1

  # Retry one entry, and those held behind it
  $ glyn-node queries retry balance 3:17

An entry is unparked in the same transaction that updates the read model.

Exit code: 1 if the query fails again, or if a node does not answer.`,
  },
  drop: {
    description: 'Drops parked events on every node, without applying them to the read model.',
    examples: `
Examples:
  $ glyn-node queries drop balance --all --yes

  # Drop one entry, and process those held behind it
  $ glyn-node queries drop balance 3:17

  # Drop all parked entries of one aggregate
  $ glyn-node queries drop balance acc-1

The events stay in the history, but the read model lacks them until you rebuild
it.`,
  },
  chosenBy: 'an entry (3:17) or an aggregate (acc-1, or bank_account/acc-1)',
  retried: 'handled',
  timeout: '60s',
  hasStacks: true,
}

// `queries pause` and `queries resume`. A paused query receives no events but still answers.

function createQueriesPauseCommand({ io }: CommandContext, action: 'pause' | 'resume'): Command {
  return new Command(action)
    .description(
      action === 'pause'
        ? 'Pauses a query on one node until you resume it, even across restarts. It processes no events, but keeps answering.'
        : 'Resumes a paused query on one node.',
    )
    .argument('<query>', 'the name of the query')
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<TargetFlags & { readonly json?: boolean }>()
      await withControlClient(io, flags, async client => {
        const query = await suggesting({ UNKNOWN_QUERY: name }, client.queries[action](name))
        if (flags.json === true) return await writeJson(io.stdout, query)
        if (action === 'resume')
          await writeLine(io.stdout, `${name} is resumed, ${counted(query.lag, 'entry', 'entries')} behind`)
        else
          await writeLine(
            io.stdout,
            asCalled(
              io,
              `${name} is paused and keeps answering. Resume it with: glyn-node queries resume ${name}`,
            ),
          )
        await write(io.stdout, await changeScope(client))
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
  else await write(io.stdout, `${formatQueries(io, queries)}${await listScope(client)}`)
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
        const now = formatTimeOfDay(Date.now())
        const note = createPaint(io, io.stdout)('dim', `${now}, refreshed every second; Ctrl-C stops it`)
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
    return isJson ? `${JSON.stringify(queries)}\n` : `${formatQueries(io, queries)}${await listScope(client)}`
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

The old read model keeps answering until the new one has caught up and replaces
it. Ctrl-C stops only this command. The rebuild continues, even after a restart,
and \`glyn-node queries --watch\` shows its progress.`

interface RebuildFlags extends TargetFlags {
  readonly wait: boolean
  readonly json?: boolean
}

const pollIntervalMs = 200

function createQueriesRebuildCommand({ io }: CommandContext): Command {
  return new Command('rebuild')
    .description("Rebuilds one node's read model of a query from the first event, alongside the old one.")
    .argument('<query>', 'the name of the query')
    .option('--no-wait', 'return as soon as the rebuild has started')
    .addHelpText('after', queriesRebuildExamples)
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<RebuildFlags>()
      await withControlClient(io, flags, async client => {
        const begun = await suggesting({ UNKNOWN_QUERY: name }, client.queries.rebuild(name))
        if (flags.wait) {
          await untilStopped(io, 'the rebuild continues. Follow it with: glyn-node queries --watch', signal =>
            waitForBuild(io, client, { name, isJson: flags.json === true }, signal),
          )
        } else if (flags.json === true) await writeJson(io.stdout, { event: 'building', query: begun })
        else
          await writeLine(
            io.stdout,
            asCalled(io, `${name} is being rebuilt; glyn-node queries --watch shows the progress`),
          )
        if (flags.json !== true) await write(io.stdout, await changeScope(client))
      })
    })
}

async function waitForBuild(
  io: Io,
  client: ControlClient,
  { name, isJson }: { readonly name: string; readonly isJson: boolean },
  signal: AbortSignal,
): Promise<void> {
  const startedAt = performance.now()
  const report = isJson ? createJsonReport(io) : createBar(io, name)
  try {
    for (;;) {
      const query = (await client.queries.list()).find(one => one.name === name)
      if (query === undefined)
        throw new GlynError(
          'UNKNOWN_QUERY',
          `query ${name} no longer exists. Check whether its file was removed`,
        )
      if (query.building === null) {
        report.close()
        const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
        if (isJson) await writeJson(io.stdout, { event: 'built', query })
        else await writeLine(io.stdout, `${name} was rebuilt in ${seconds} s; the new read model now answers`)
        return
      }
      const { state, lastError } = query.building
      if (state === 'stopped' || state === 'failed') {
        const why = lastError?.message ?? 'the reason is unknown'
        throw new GlynError(
          'QUERY_FAILED',
          `query ${name} could not be rebuilt: ${why}. The old read model keeps answering`,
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
      await pause(systemClock, pollIntervalMs, signal)
      signal.throwIfAborted()
    }
  } finally {
    report.close()
  }
}

interface Report {
  show(building: NonNullable<QueryStatus['building']>): void
  close(): void
}

function createJsonReport(io: Io): Report {
  const print = createJsonProgress(io, 'building')
  return {
    show: ({ progress, ratePerSecond, lastError }) => print({ progress, ratePerSecond, lastError }),
    close() {},
  }
}

function createBar(io: Io, name: string): Report {
  // The bar writes to the stream directly, bypassing `write`.
  const paint = (style: 'cyan' | 'yellow', text: string): string =>
    onTerminal(createPaint(io, io.stderr)(style, text))
  const bar = createTerminalBar(
    io,
    `${name}  ${paint('cyan', '{bar}')}  {percentage}%  {done} of {all}  {rate}/s  {trouble}`,
  )
  if (bar === null) return { show() {}, close() {} }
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
