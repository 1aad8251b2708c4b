// `consume` runs a program for each event of a named consumer, or prints the events. Several instances share the work.
import { once } from 'node:events'
import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { HandlerContext } from '../../api/readers/consumers-api.ts'
import { consumeEvents } from '../../client/consume.ts'
import { createRetryingCalls } from '../../client/http-client.ts'
import { fullMessage } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { parseCount, parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, type Io, isGone, writeData, writeJson, writeLine } from '../io.ts'
import { showText } from '../output/show-value.ts'
import { spawnProgram } from '../spawn-program.ts'
import { addTargetOptions, type TargetFlags, withPooledClient } from '../target.ts'

const examples = `
Examples:
  # Run a program for each event, with the event as JSON on its stdin
  $ glyn-node consume invoices -- ./send-invoice --now

  # Print each event as a line of JSON, and acknowledge it
  $ glyn-node consume invoices

Create the consumer first, with \`glyn-node consumers create\`. To share the work,
run this command several times, on any machines. The events of one aggregate
stay in order.

Exit code 0 of the program acknowledges the event. After any other exit code,
the event is retried with backoff, and the end of the program's stderr is kept
as the reason.

GLYN_IDEMPOTENCY_UUID and GLYN_IDEMPOTENCY_KEY are the same for every attempt.
Send the UUID to other services. Many APIs forget an idempotency key after 24
hours, so before you charge money, also check for an earlier charge. See
docs/connect/consumers.md.`

const concurrencyMax = 1000
/** The length of the tail of the program's stderr that is kept as the failure reason. */
const reasonCharactersMax = 1000

interface Flags extends TargetFlags {
  readonly concurrency: string
  readonly timeout: string
}

export function createConsumeCommand({ io }: CommandContext): Command {
  const command = new Command('consume')
    .description('Runs a program for each event of a named consumer.')
    .argument('<name>', 'the name of the consumer')
    .argument('[program...]', 'the program and its arguments, after --')
    .option('--concurrency <count>', 'how many programs run at once, each for a different partition', '1')
    .option('--timeout <duration>', 'kill a program after this time, and count it as failed', '30s')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(
    async (name: string, [program, ...args]: readonly string[], flags: Flags) => {
      const stop = new AbortController()
      const unsubscribe = io.onStopSignal(() => stop.abort())
      const handle = (event: EventEnvelope, context: Required<HandlerContext>): Promise<void> =>
        program === undefined ? writeJson(io.stdout, event) : run(io, { program, args, event, context })
      try {
        await withPooledClient(io, flags, async client => {
          const working = consumeEvents(createRetryingCalls(client).consumers, name, handle, {
            signal: stop.signal,
            concurrency: parseCount('--concurrency', flags.concurrency, concurrencyMax),
            timeoutMs: parseDuration('--timeout', flags.timeout),
            onError(error, event) {
              // The reader of stdout has exited.
              if (isGone(error)) stop.abort()
              const text = showText(fullMessage(error))
              void writeLine(io.stderr, event === null ? text : `${event.id}: ${text}`)
            },
          })
          await suggesting({ ENTITY_NOT_FOUND: name }, working)
        })
      } finally {
        unsubscribe()
      }
    },
  )
}

async function run(
  io: Io,
  call: {
    readonly program: string
    readonly args: readonly string[]
    readonly event: EventEnvelope
    readonly context: Required<HandlerContext>
  },
): Promise<void> {
  const { program, args, event, context } = call
  const child = spawnProgram(program, args, {
    cwd: io.cwd,
    env: {
      ...io.env,
      GLYN_IDEMPOTENCY_KEY: context.idempotencyKey,
      GLYN_IDEMPOTENCY_UUID: context.idempotencyUuid,
      GLYN_ATTEMPT: String(context.attempt),
    },
    signal: context.signal,
    killSignal: 'SIGKILL',
  })
  let stderrTail = ''
  child.stdout.on('data', (bytes: Buffer) => void writeData(io.stdout, bytes.toString()))
  child.stderr.on('data', (bytes: Buffer) => {
    stderrTail = `${stderrTail}${bytes.toString()}`.slice(-reasonCharactersMax)
  })
  // The program does not have to read its stdin.
  child.stdin.on('error', () => {})
  child.stdin.end(`${stringifyStored(event)}\n`)
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null]
  if (code === 0) return
  const why = stderrTail.trim()
  throw new Error(`${program} exited with ${signal ?? `exit code ${code}`}${why === '' ? '' : `: ${why}`}`)
}
