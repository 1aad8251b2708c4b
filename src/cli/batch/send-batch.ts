// Implements `send-command --batch`: reads the file, sends the commands, and reports progress and a summary.
import { createReadStream } from 'node:fs'
import { resolve } from 'node:path'
import { createCommandId } from '../../api/commands/command-id.ts'
import { type BatchRequest, parseBatchRequest } from '../../api/commands/command-request.ts'
import type { Metadata } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { exitCodeOf, GlynError, isGlynError, toErrorBody } from '../../core/errors.ts'
import { createKeyedScheduler } from '../../server/routes/keyed-scheduler.ts'
import { parseCount, parseDuration, parseMetadata } from '../arguments/parse-arguments.ts'
import { type JsonItem, readJsonItems } from '../import/read-json-items.ts'
import { createPaint, type Io, writeJson, writeLine } from '../io.ts'
import { createTerminalBar } from '../output/progress-bar.ts'
import { showText } from '../output/show-value.ts'
import { openClientsOfOneCluster, openPeer, type TargetFlags } from '../target.ts'
import {
  type BatchSender,
  type BatchTarget,
  createBatchSender,
  createControlTarget,
  createPeerTarget,
} from './batch-target.ts'
import { createReplayCheck } from './replay-check.ts'

/** The options of `send-command`. */
export interface SendFlags extends TargetFlags {
  readonly data?: string
  readonly id?: string
  readonly retry?: boolean
  readonly metadata?: readonly string[]
  readonly timeout?: string
  readonly batch?: string
  readonly concurrency?: string
  readonly json?: boolean
}

const defaultConcurrency = 256
const concurrencyMax = 4096
const defaultTimeoutMs = 60_000
/** The number of failures printed as text. The summary counts all of them, and --json lists all of them. */
const shownFailuresMax = 10

/** Returns the exit code: 0 all accepted, 3 some rejected, 4 some unavailable, 2 a malformed line. */
export async function sendBatch(io: Io, file: string, flags: SendFlags): Promise<number> {
  const timeoutMs = flags.timeout === undefined ? defaultTimeoutMs : parseDuration('--timeout', flags.timeout)
  const concurrency =
    flags.concurrency === undefined
      ? defaultConcurrency
      : parseCount('--concurrency', flags.concurrency, concurrencyMax)
  const source = file === '-' ? io.stdin : readFile(resolve(io.cwd, file), file)
  const targets = await openTargets(io, flags)
  const report = createReport(io, flags)
  try {
    const end = await runBatch({
      source,
      sender: createBatchSender(targets),
      concurrency,
      timeoutMs,
      isRetry: flags.retry === true,
      metadata: flags.metadata && parseMetadata(flags.metadata),
      onResult: report.onResult,
    })
    await report.onEnd(end)
    if (end.malformed !== null) throw end.malformed
    const { accepted, rejected, failed } = end.summary
    // A script may have nothing to send, so this is no failure.
    if (accepted + rejected + failed === 0)
      await writeLine(io.stderr, `--batch ${file} is empty, so nothing was sent`)
    return exitCodeFor(end)
  } finally {
    report.close()
    await Promise.all(targets.map(target => target.close()))
  }
}

async function openTargets(io: Io, flags: SendFlags): Promise<BatchTarget[]> {
  const peer = await openPeer(io, flags)
  if (peer !== null) return [createPeerTarget(peer)]
  return (await openClientsOfOneCluster(io, flags)).map(createControlTarget)
}

async function* readFile(path: string, shown: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path) as AsyncIterable<Uint8Array>
  } catch (cause) {
    throw new GlynError('INVALID_ARGUMENT', `--batch ${shown} cannot be read: ${(cause as Error).message}`, {
      cause,
    })
  }
}

/** Unavailability takes precedence, because resending the file can fix it. */
function exitCodeFor({ summary, failureCodes }: BatchEnd): number {
  const codes = failureCodes.map(error => exitCodeOf(error.code))
  if (codes.includes(4)) return 4
  return codes[0] ?? (summary.rejected > 0 ? 3 : 0)
}

interface Report {
  onResult(result: BatchResult): Promise<void>
  onEnd(end: BatchEnd): Promise<void>
  close(): void
}

function createReport(io: Io, flags: SendFlags): Report {
  return flags.json === true ? createJsonReport(io) : createTextReport(io)
}

const createJsonReport = (io: Io): Report => ({
  async onResult(result) {
    const { line, commandId } = result
    await writeJson(
      io.stdout,
      'outcome' in result
        ? { ...result.outcome, line }
        : { type: 'failed', commandId, line, error: toErrorBody(result.error) },
    )
  },
  onEnd: ({ summary }) => writeJson(io.stdout, { summary }),
  close() {},
})

function createTextReport(io: Io): Report {
  const paint = createPaint(io, io.stderr)
  let done = 0
  let shown = 0
  // The length of a stream is unknown in advance, so the bar shows only a count and a rate.
  const bar = createTerminalBar(io, '{value} commands | {duration_formatted} | {pace}/s | {problems}')
  const startedAt = performance.now()
  let problems = 0
  bar?.start(0, 0, { pace: 0, problems: 'no problems' })
  return {
    async onResult(result) {
      done += 1
      const problem =
        'error' in result
          ? `${result.error.code}: ${result.error.message}`
          : result.outcome.type === 'rejected'
            ? `rejected ${result.outcome.code}: ${result.outcome.message}`
            : null
      if (problem !== null) {
        problems += 1
        shown += 1
        if (shown <= shownFailuresMax) {
          await writeLine(
            io.stderr,
            `${paint('yellow', `line ${result.line}:`)} ${showText(problem)} (command id ${result.commandId})`,
          )
        }
      }
      const pace = Math.round(done / Math.max(0.001, (performance.now() - startedAt) / 1000))
      bar?.update(done, { pace, problems: problems === 0 ? 'no problems' : `${problems} not accepted` })
    },
    async onEnd({ summary }) {
      bar?.stop()
      if (shown > shownFailuresMax) {
        await writeLine(io.stderr, `and ${shown - shownFailuresMax} more; --json lists all of them`)
      }
      const { accepted, replayed, rejected, failed, seconds } = summary
      const pace = seconds > 0 ? `, ${Math.round((accepted + rejected) / seconds)} per second` : ''
      const earlier =
        replayed === 0
          ? ''
          : `; ${replayed} of the accepted were replayed from an earlier run with the same command ids, and not executed again`
      await writeLine(
        io.stdout,
        `${accepted} accepted, ${rejected} rejected, ${failed} failed in ${seconds} s${pace}${earlier}`,
      )
    },
    close() {
      bar?.stop()
    },
  }
}

// The rest of this file sends a stream of commands in bounded memory, in order per aggregate and concurrently across
// aggregates.

/** The read-ahead per command in flight. It keeps other aggregates busy while one is slow. */
const linesHeldPerRunning = 16

/** The maximum number of one aggregate's commands in a request. */
const togetherMax = 128

interface BatchLine {
  readonly line: number
  readonly request: BatchRequest & { readonly commandId: string }
  /** False if this run has generated the command id. */
  readonly hasOwnId: boolean
}

type BatchResult = {
  readonly line: number
  readonly commandId: string
} & ({ readonly outcome: Outcome } | { readonly error: GlynError })

interface BatchSummary {
  readonly accepted: number
  /** The accepted commands that an earlier run had executed. Lines that this run had to resend are not counted. */
  readonly replayed: number
  /** The number of commands that the domain rejected. */
  readonly rejected: number
  readonly failed: number
  readonly seconds: number
}

interface BatchEnd {
  readonly summary: BatchSummary
  /** The first error of each code, in order of appearance. */
  readonly failureCodes: readonly GlynError[]
  /** The error of the malformed line that stopped the batch. */
  readonly malformed: GlynError | null
}

/**
 * Sends every line. After a command fails with an unknown outcome, later commands of that aggregate are not sent and
 * fail with the same code. The file can then be resent as a retry if its lines have command ids. A malformed line stops
 * the reading, and commands in flight finish.
 */
async function runBatch(options: {
  readonly source: AsyncIterable<Uint8Array | string>
  readonly sender: BatchSender
  readonly concurrency: number
  readonly timeoutMs: number
  /** True if the lines were sent before and are now retried with their ids. */
  readonly isRetry: boolean
  /** Default metadata for all lines. A line's own metadata takes precedence. */
  readonly metadata: Metadata | undefined
  readonly onResult: (result: BatchResult) => Promise<void>
  readonly signal?: AbortSignal
}): Promise<BatchEnd> {
  const { sender, concurrency, timeoutMs, isRetry, metadata, onResult } = options
  const startedAt = performance.now()
  const counts = { accepted: 0, replayed: 0, rejected: 0, failed: 0 }
  const isFromEarlierRun = createReplayCheck()
  const failures = new Map<string, GlynError>()
  /** Each aggregate's first line that failed with an unknown outcome. */
  const broken = new Map<string, { readonly line: number; readonly error: GlynError }>()
  const scheduler = createKeyedScheduler({
    runningMax: concurrency,
    heldMax: concurrency * linesHeldPerRunning,
  })

  /** Each aggregate's lines that are read but not yet sent. */
  const queues = new Map<string, BatchLine[]>()

  /** Sends `first` together with the aggregate's other queued lines, if the node can preserve their order. */
  const settleFrom = async (key: string, first: BatchLine): Promise<void> => {
    const queue = queues.get(key)
    // The line was already sent with an earlier one.
    if (queue?.[0] !== first) return
    const lines = queue.splice(0, togetherMax)
    if (queue.length === 0) queues.delete(key)
    const isTogether = lines.length > 1 && !isRetry && !broken.has(key)
    const answers = isTogether
      ? sender.sendInOrder(
          lines.map(({ request }) => request),
          timeoutMs,
        )
      : undefined
    // These promises are awaited later, so prevent unhandled rejections.
    for (const answer of answers ?? []) answer.catch(() => {})
    for (const [index, line] of lines.entries()) await settle(key, line, answers?.[index])
  }

  /** Retries a command individually if it got no outcome as part of a group. */
  const outcomeOf = async (
    key: string,
    request: BatchRequest,
    answer: Promise<Outcome> | undefined,
  ): Promise<{ readonly outcome: Outcome; readonly wasResent: boolean }> => {
    try {
      if (answer !== undefined) return { outcome: await answer, wasResent: false }
    } catch (error) {
      if (!isGlynError(error) || !error.retryable) throw error
    }
    const before = broken.get(key)
    if (before !== undefined) throw skippedError(before, { wasSent: answer !== undefined })
    const again = answer === undefined ? request : { ...request, retry: true }
    let wasResent = answer !== undefined
    const outcome = await sender.send(again, request.timeoutMs ?? timeoutMs, () => {
      wasResent = true
    })
    return { outcome, wasResent }
  }

  const settle = async (
    key: string,
    { line, request, hasOwnId }: BatchLine,
    answer: Promise<Outcome> | undefined,
  ): Promise<void> => {
    const { commandId } = request
    try {
      const { outcome, wasResent } = await outcomeOf(key, request, answer)
      counts[outcome.type] += 1
      if (isFromEarlierRun(outcome) && hasOwnId && !wasResent) counts.replayed += 1
      await onResult({ line, commandId, outcome })
    } catch (error) {
      if (!isGlynError(error)) throw error
      counts.failed += 1
      if (!failures.has(error.code)) failures.set(error.code, error)
      if (error.retryable && !broken.has(key)) broken.set(key, { line, error })
      await onResult({ line, commandId, error })
    }
  }

  let malformed: GlynError | null = null
  try {
    for await (const item of readJsonItems(options.source)) {
      if (options.signal?.aborted === true) break
      const line = toRequest(item, isRetry)
      const { commandId = createCommandId() } = line
      const request = { ...line, commandId, ...(metadata && { metadata: { ...metadata, ...line.metadata } }) }
      const key = `${request.type}\0${request.id}`
      const read = { line: item.line, request, hasOwnId: line.commandId !== undefined }
      queues.getOrInsert(key, []).push(read)
      await scheduler.add(key, () => settleFrom(key, read))
    }
  } catch (error) {
    if (!isGlynError(error)) throw error
    malformed = error
  }
  await scheduler.idle()
  const seconds = Math.round(performance.now() - startedAt) / 1000
  return { summary: { ...counts, seconds }, failureCodes: [...failures.values()], malformed }
}

function toRequest({ where, parse }: JsonItem, isRetry: boolean): BatchRequest {
  const request = parseBatchRequest(parse(), where)
  if (!isRetry) return request
  if (request.commandId !== undefined) return { ...request, retry: true }
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${where}: commandId is missing; allowed with --retry: lines with the ids that they were sent with before`,
  )
}

/**
 * Creates the error for a line that follows a failed line of the same aggregate. If both were sent together, it may
 * have taken effect.
 */
function skippedError(
  { line, error }: { readonly line: number; readonly error: GlynError },
  { wasSent }: { readonly wasSent: boolean },
): GlynError {
  const what = wasSent ? 'sent without an answer; send it again with its commandId and --retry' : 'not sent'
  const text = `${what}, because line ${line} of the same aggregate failed: ${error.message}`
  return new GlynError(error.code, text, { details: { line } })
}
