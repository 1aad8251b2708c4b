// `query` asks a read model a question.
import { basename } from 'node:path'
import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { WatchUpdate } from '../../api/streams/watch-api.ts'
import { GlynError } from '../../core/errors.ts'
import { tableOf } from '../../core/text/format.ts'
import { parseDuration, parsePairs } from '../arguments/parse-arguments.ts'
import type { PastFlags } from '../history/ask-past.ts'
import { type CommandContext, createPaint, type Io, isGone, write, writeJson, writeLine } from '../io.ts'
import { showText } from '../output/show-value.ts'
import { findPositions } from '../output/source-excerpt.ts'
import { formatTable } from '../output/table.ts'
import { findWritten, staleFlag } from '../readers/find-written.ts'
import { addPeerOptions, addTargetOptions, withMemberClient } from '../target.ts'

const warnAfterMs = 1000

const examples = `
Examples:
  $ glyn-node query balance get id=acc-1
  $ glyn-node query balance top limit:=10 --json

  # Do not wait for the query to process the latest commands
  $ glyn-node query balance get id=acc-1 --stale

  # Print the answer again whenever it changes
  $ glyn-node query balance top limit:=10 --watch

  # Answer as of a past time, and keep the tables for further questions
  $ glyn-node query balance top limit:=10 --at 2026-03-01T12:00Z --save past.db

--at replays the history on this machine, through the code in --config. It needs
the permission \`events\` for all aggregates. See docs/build/the-past.md.`

const resetNotice =
  'The cluster was restored or recovered, and has lost events that earlier answers included. The watch starts afresh.'

interface QueryFlags extends PastFlags {
  readonly at?: string
  readonly stale?: boolean
  readonly timeout: string
  readonly json?: boolean
}

export function createQueryCommand({ io }: CommandContext): Command {
  const command = new Command('query')
    .description('Asks a query (projection) one of its questions, and prints the answer.')
    .argument('<name>', 'the name of the query')
    .argument('<question>', 'the name of the question')
    .argument('[parameters...]', 'the parameters of the question: key=text, or key:=json')
    .option(
      '--after <token>',
      'wait until the query has reached this position token, or "now" for all acknowledged commands',
    )
    .option(...staleFlag)
    .option('--at <time>', 'answer as of this past time (UTC), by replaying the history on this machine')
    .option('--save <file>', 'with --at: keep the tables in this new SQLite file')
    .option(
      '--partial',
      'answer even if the read model is still being built, or with --at, if events are missing',
    )
    .option('--watch', 'print the answer again whenever it changes, until stopped')
    .option('--timeout <duration>', 'how long to wait; with --watch, for the first answer', '10s')
    .option(
      '--json',
      'print the answer as JSON; with --watch, one line of {answer, token, isChanged, history} per update',
    )
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (name: string, question: string, pairs: string[], flags: QueryFlags) => {
      const timeoutMs = parseDuration('--timeout', flags.timeout)
      const parameters = parsePairs(pairs)
      const print = async (json: string): Promise<void> =>
        flags.json === true ? await writeLine(io.stdout, json) : await printAnswer(io, JSON.parse(json))
      if (flags.at !== undefined) {
        // Imported lazily, because a replay loads SQLite and most of the node.
        const { askPast } = await import('../history/ask-past.ts')
        return await print(await askPast(io, { name, question, parameters, at: flags.at, timeoutMs }, flags))
      }
      if (flags.save !== undefined)
        throw new GlynError('INVALID_ARGUMENT', '--save keeps the tables of a past time; add --at <time>')
      if (flags.watch === true && flags.partial === true)
        throw new GlynError('INVALID_ARGUMENT', '--watch needs a complete read model; leave out --partial')
      await withMemberClient(io, flags, async client => {
        const options = {
          timeoutMs,
          ...(flags.partial === true ? { partial: true } : {}),
          ...(flags.after === undefined ? {} : { after: flags.after }),
          ...(await findWritten(io, client, flags, timeoutMs)),
        }
        const asked = [name, question, parameters, options] as const
        if (flags.watch === true) {
          const open = (signal: AbortSignal) =>
            client.watch(name, question, parameters, { ...options, signal })
          return await printUpdates(io, open, flags)
        }
        const stopChecking = flags.json === true ? undefined : warnIfFailing(io, client, name)
        const json = await suggesting(
          { UNKNOWN_QUERY: name, UNKNOWN_QUESTION: question },
          'queryJson' in client
            ? client.queryJson(...asked).then(bytes => new TextDecoder().decode(bytes))
            : client.query(...asked).then(answer => JSON.stringify(answer)),
        ).finally(stopChecking)
        await print(json)
      })
    },
  )
}

/** Shows the error of a query that keeps a question waiting, long before the timeout. Returns a function that cancels this. */
function warnIfFailing(io: Io, client: Pick<NodeApi, 'status'>, name: string): () => void {
  let isWaiting = true
  const timer = setTimeout(async () => {
    // The access token may not allow `status`. A fault of the node is reported by the question itself.
    const status = await client.status().catch(() => undefined)
    const { state, lastError, file } = status?.queries.find(query => query.name === name) ?? {}
    if (!isWaiting || state !== 'retrying' || !lastError) return
    // The node may run another installation of glyn-node, whose frames this one cannot recognise.
    const own = findPositions(lastError.stack ?? '', lastError.message).find(
      position => position.file === file,
    )
    const where = own === undefined ? '' : ` (${basename(own.file)}:${own.line})`
    const text = `query ${name} is failing: ${showText(lastError.message + where)}; waiting for it to recover`
    await writeLine(io.stderr, `${createPaint(io, io.stderr)('yellow', 'warning:')} ${text}`)
  }, warnAfterMs)
  return () => {
    isWaiting = false
    clearTimeout(timer)
  }
}

async function printAnswer(io: Io, answer: unknown): Promise<void> {
  const table = tableOf(answer)
  if (table === null) return await writeLine(io.stdout, JSON.stringify(answer, null, 2))
  const { columns, rows } = table
  const cells = rows.map(row => columns.map(column => showCell(row[column])))
  await write(io.stdout, formatTable(io, columns, cells))
}

/** Prints until a stop signal arrives or the reader of the output is gone. */
async function printUpdates(
  io: Io,
  open: (signal: AbortSignal) => AsyncIterable<WatchUpdate>,
  flags: Pick<QueryFlags, 'json'>,
): Promise<void> {
  const stop = new AbortController()
  const unsubscribe = io.onStopSignal(() => stop.abort())
  const paint = createPaint(io, io.stdout)
  let gap = ''
  try {
    for await (const update of open(stop.signal)) {
      if (update.isReset === true) await writeLine(io.stderr, resetNotice)
      if (flags.json === true) await writeJson(io.stdout, update)
      else if (update.isChanged) {
        await writeLine(io.stdout, `${gap}${paint('dim', new Date().toISOString())}`)
        await printAnswer(io, update.answer)
        gap = '\n'
      }
      if (io.stdout.destroyed || isGone(io.stdout.errored)) return
    }
  } finally {
    unsubscribe()
  }
}

const showCell = (value: unknown): string =>
  value === undefined || value === null
    ? ''
    : typeof value === 'string'
      ? showText(value)
      : JSON.stringify(value)
