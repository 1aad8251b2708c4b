// `send-command` sends one command and prints its outcome. With --batch, it sends a file of commands.
import { Command } from 'commander'
import { createCommandId } from '../../api/commands/command-id.ts'
import { executeOptions } from '../../api/commands/execute-options.ts'
import { suggesting } from '../../api/input/suggest.ts'
import type { ExecuteOptions } from '../../api/node-api.ts'
import type { ControlClient } from '../../client/control-client.ts'
import type { PeerClient } from '../../client/peer-client.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { addFlags, flagsOf, readFlags } from '../arguments/option-flags.ts'
import { collect, parseDuration, parseMetadata, readData } from '../arguments/parse-arguments.ts'
import type { SendFlags } from '../batch/send-batch.ts'
import { type CommandContext, createPaint, type Io, writeJson, writeLine } from '../io.ts'
import { showText } from '../output/show-value.ts'
import { addPeerOptions, addTargetOptions, withRetryingClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node send-command bank_account acc-1 OpenAccount
  $ glyn-node send-command bank_account acc-1 DepositMoney amount:=100
  $ glyn-node send-command bank_account acc-1 DepositMoney --data '{"amount":100}' --metadata user=ann

  # Retry after a timeout; the command takes effect at most once
  $ glyn-node send-command bank_account acc-1 WithDrawMoney amount:=5 --id 0192f0c1-… --retry

  # Send a command only if the aggregate has not changed
  $ glyn-node send-command bank_account acc-1 CloseAccount --expected-sequence 7

  # Spread a batch over two nodes, and fail over between them
  $ glyn-node send-command --batch deposits.ndjson --data-dir a --data-dir b

key=text passes a string, and key:=json any JSON value.

Each line of a batch is one command:
  {"type":"bank_account","id":"acc-1","command":"DepositMoney","data":{"amount":1}}

A line may also have "commandId", "expectedSequence", "unless", "after" and
"metadata". The commands of one aggregate are sent in the order of their lines.
See docs/build/commands.md.

Exit code: 0 if accepted, 3 if the aggregate rejects the command, 4 if the
cluster is unavailable. After 4, resend the command with its --id and --retry.`

const defaultTimeoutMs = 10_000
const rejectedExitCode = 3

export function createSendCommandCommand(context: CommandContext): Command {
  const command = new Command('send-command')
    .description(
      'Sends a command to an aggregate, and prints the outcome. With --batch, it sends a file of commands.',
    )
    .argument('[type]', 'the aggregate type, such as bank_account')
    .argument('[id]', 'the aggregate id')
    .argument('[command]', 'the name of the command, such as DepositMoney')
    .argument('[pairs...]', 'the data of the command: key=text, or key:=json')
    .option('--data <json>', 'the data as JSON, @file, or - for stdin')
  addFlags(command, executeOptions)
  command
    .option('--metadata <key=text>', 'metadata to store with the events of the command; repeatable', collect)
    .option('--timeout <duration>', 'how long to keep retrying (default: 10s, or 60s per command in a batch)')
    .option('--batch <file>', 'send the commands in this file of JSON lines, or - for stdin')
    .option('--concurrency <count>', 'with --batch: the maximum number of commands in flight (default: 256)')
    .option('--json', 'print the outcome as JSON; with --batch, one line per command and a summary')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (
      type: string | undefined,
      id: string | undefined,
      name: string | undefined,
      pairs: string[],
      flags: SendFlags,
    ) => {
      if (flags.batch !== undefined) {
        const { retry: _, ...ofOne } = executeOptions
        if (
          [type, flags.data, ...Object.values(readFlags(ofOne, flags))].some(value => value !== undefined)
        ) {
          const names = ['<type>', '--data', ...flagsOf(ofOne).map(({ flag }) => flag.long)]
          throw new GlynError(
            'INVALID_ARGUMENT',
            `--batch reads the commands from its file, and cannot be combined with ${names.join(', ')}`,
          )
        }
        const { sendBatch } = await import('../batch/send-batch.ts')
        return context.setExitCode(await sendBatch(context.io, flags.batch, flags))
      }
      const missing = Object.entries({ type, id, command: name }).find(([, value]) => value === undefined)
      if (type === undefined || id === undefined || name === undefined) {
        // Commander's code makes the CLI list the choices, which it does not do in JSON.
        if (flags.json !== true)
          command.error(`error: missing required argument '${missing?.[0]}'`, {
            code: 'commander.missingArgument',
          })
        throw new GlynError(
          'INVALID_ARGUMENT',
          `<${missing?.[0]}> is missing; allowed: send-command <type> <id> <command> [key=value …], or --batch <file>`,
        )
      }
      const outcome = await sendOne(context.io, { type, id, name, pairs, flags })
      if (flags.json === true) await writeJson(context.io.stdout, outcome)
      else await printOutcome(context.io, outcome)
      if (outcome.type === 'rejected') context.setExitCode(rejectedExitCode)
    },
  )
}

async function sendOne(
  io: Io,
  value: {
    readonly type: string
    readonly id: string
    readonly name: string
    readonly pairs: readonly string[]
    readonly flags: SendFlags
  },
): Promise<Outcome> {
  const { type, id, name, pairs, flags } = value
  const data = await readData(io, { data: flags.data, pairs })
  const metadata = parseMetadata(flags.metadata ?? [])
  const timeoutMs = flags.timeout === undefined ? defaultTimeoutMs : parseDuration('--timeout', flags.timeout)
  const options: ExecuteOptions = readFlags(executeOptions, flags)
  const { retry = false, commandId = createCommandId() } = options
  if (retry && options.commandId === undefined) {
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--retry needs --id. Pass the id of the command that got no answer',
    )
  }
  let outcome: Outcome | null = null
  let hasWarned = false
  const onRetry = (error: Error): void => {
    if (hasWarned || flags.json === true || io.stderr.isTTY !== true) return
    hasWarned = true
    void writeLine(io.stderr, `retrying for up to ${timeoutMs / 1000} s: ${showText(error.message)}`)
  }
  const send = async (client: ControlClient | PeerClient): Promise<void> => {
    const value = { ...options, commandId, retry, metadata, timeoutMs }
    const sent = client.execute(type, id, { type: name, data }, value)
    outcome = await suggesting(
      { UNKNOWN_AGGREGATE_TYPE: type, UNKNOWN_COMMAND: name },
      withId(sent, commandId),
    )
  }
  await withRetryingClient(io, flags, send, onRetry)
  return outcome as unknown as Outcome
}

/** Adds the command id to a retryable error, because the caller needs it to retry. */
async function withId(sent: Promise<Outcome>, commandId: string): Promise<Outcome> {
  try {
    return await sent
  } catch (error) {
    if (!(error instanceof GlynError) || !error.retryable) throw error
    const details = { ...(error.details as object | undefined), commandId }
    throw new GlynError(error.code, `${error.message} (command id ${commandId})`, { cause: error, details })
  }
}

async function printOutcome(io: Io, outcome: Outcome): Promise<void> {
  const paint = createPaint(io, io.stdout)
  if (outcome.type === 'rejected') {
    const details = outcome.details === undefined ? '' : ` ${JSON.stringify(outcome.details)}`
    await writeLine(
      io.stdout,
      `${paint('red', 'rejected')} ${showText(`${outcome.code}: ${outcome.message}`)}${details}`,
    )
    return
  }
  const { aggregate, sequence, replicas, replayed, token, events, commandId } = outcome
  const again = replayed ? ', replayed from an earlier attempt' : ''
  const head = `${paint('green', 'accepted')} ${aggregateName(aggregate)} is at sequence ${sequence}`
  await writeLine(io.stdout, `${head}, on ${counted(replicas, 'replica')}${again}`)
  for (const event of events) {
    await writeLine(
      io.stdout,
      `  ${event.sequence} ${paint('bold', event.type)} ${JSON.stringify(event.data)}`,
    )
  }
  await writeLine(io.stdout, paint('dim', `  command ${commandId}, token ${token}`))
}
