// Imports the events of an export into a store. Each command is written exactly once, however often the import is
// repeated.
import type { GivenAppend, GivenAppendResult, NodeApi } from '../../api/node-api.ts'
import { withSuggestion } from '../../api/suggest.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { formatToken } from '../../core/token.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { retrying } from '../../time/waiting.ts'
import type { ExportHeader } from './export-header.ts'
import { type ExportPart, readExport } from './export-reader.ts'
import { type Conflict, createImportWriter, type ImportCommand } from './import-batch.ts'

const retryPolicy = {
  clock: systemClock,
  random: Math.random,
  backoff: { backoffMsMin: 250, backoffMsMax: 1000 },
  /** This is longer than an election. */
  attemptMsMax: 15_000,
}
/** Blocks are batched up to this many events or bytes, so that one round trip serves many partitions. */
const appendEvents = 2000
const appendBytes = 4 * 1024 * 1024
/** The maximum number of conflicts that an error lists. */
const listedConflictsMax = 10

/** A node, or a store that is accessed directly. */
export type ImportTarget = Pick<NodeApi, 'append'>

export interface ImportOptions {
  readonly signal: AbortSignal
  /** How long a batch of events is retried, for example while the node is down. */
  readonly timeoutMs: number
  readonly onProgress?: (progress: { readonly events: number; readonly bytes: number }) => void
}

export interface ExportContents {
  readonly header: ExportHeader
  readonly events: number
  readonly commands: number
  readonly hash: string
  readonly token: string
}

export interface ImportSummary extends ExportContents {
  /** The number of commands that were written. `there` counts those that already existed with the same events. */
  readonly appended: number
  readonly there: number
}

/**
 * Throws FILE_DAMAGED, or SEQUENCE_CONFLICT with `{ conflicts }` as details if the store has different events. A
 * conflicting command is not written, but earlier commands of its aggregate and commands of other aggregates remain.
 * Rethrows the target's error if retries do not succeed in time. In every case, repeating the import resumes it.
 */
export async function runImport(
  source: AsyncIterable<Uint8Array | string>,
  name: string,
  target: ImportTarget,
  options: ImportOptions,
): Promise<ImportSummary> {
  const counts = { appended: 0, there: 0 }
  const writer = createImportWriter(appends => appendRetrying(target, appends, options))
  let batch: ImportCommand[] = []
  let batchEvents = 0
  let batchBytes = 0
  let readBytes = 0

  async function flush(): Promise<void> {
    options.signal.throwIfAborted()
    const { appended, there, conflicts } = await writer.write(batch).catch(error => {
      throw withLine(error, name, batch)
    })
    batch = []
    batchEvents = 0
    batchBytes = 0
    counts.appended += appended
    counts.there += there
    const [conflict, ...others] = conflicts
    if (conflict !== undefined) throw conflictError(name, [conflict, ...others])
  }

  const contents = await readContents(source, name, async part => {
    let line = part.firstLine
    for (const events of part.commands) {
      checkConsecutive(events, `${name}, line ${line}`)
      batch.push({ events, line })
      line += events.length
      batchEvents += events.length
    }
    batchBytes += part.progress.bytes - readBytes
    readBytes = part.progress.bytes
    if (batchEvents >= appendEvents || batchBytes >= appendBytes) await flush()
    options.onProgress?.(part.progress)
  })
  // The final flush happens here, because the end line may directly follow a checkpoint and close no block.
  if (batch.length > 0) await flush()
  return { ...contents, ...counts }
}

/**
 * Writes commands from a source other than an export, each exactly once however often the call is repeated. Throws
 * SEQUENCE_CONFLICT as {@link runImport} does. Rethrows errors of `commands`, and keeps the batches that were already
 * written.
 */
export async function importCommands(
  commands: AsyncIterable<ImportCommand>,
  name: string,
  target: ImportTarget,
  options: ImportOptions,
): Promise<Pick<ImportSummary, 'events' | 'appended' | 'there'>> {
  const counts = { events: 0, appended: 0, there: 0 }
  const writer = createImportWriter(appends => appendRetrying(target, appends, options))
  let batch: ImportCommand[] = []
  const flush = async (): Promise<void> => {
    options.signal.throwIfAborted()
    const { appended, there, conflicts } = await writer.write(batch).catch(error => {
      throw withLine(error, name, batch)
    })
    batch = []
    counts.appended += appended
    counts.there += there
    const [conflict, ...others] = conflicts
    if (conflict !== undefined) throw conflictError(name, [conflict, ...others])
  }
  for await (const command of commands) {
    batch.push(command)
    counts.events += command.events.length
    if (batch.length >= appendEvents) await flush()
  }
  if (batch.length > 0) await flush()
  return counts
}

/** Reads an export to its end. Throws FILE_DAMAGED. */
export async function checkExport(
  source: AsyncIterable<Uint8Array | string>,
  name: string,
  options: Pick<ImportOptions, 'signal' | 'onProgress'> & {
    readonly onEvent?: (event: EventEnvelope) => void
  },
): Promise<ExportContents> {
  return await readContents(source, name, async ({ progress, commands }) => {
    for (const event of commands.flat()) options.onEvent?.(event)
    options.signal.throwIfAborted()
    options.onProgress?.(progress)
  })
}

async function readContents(
  source: AsyncIterable<Uint8Array | string>,
  name: string,
  onBlock: (part: Extract<ExportPart, { type: 'block' }>) => Promise<void>,
): Promise<ExportContents> {
  let header: ExportHeader | undefined
  for await (const part of readExport(source, name)) {
    if (part.type === 'header') header = part.header
    else if (part.type === 'block') await onBlock(part)
    else if (header !== undefined) {
      const { events, commands, content, positions } = part.progress
      return { header, events, commands, hash: content.text(), token: formatToken(positions) }
    }
  }
  throw new GlynError('FILE_DAMAGED', `${name}: its end is missing`)
}

/** Retries transient failures. Commands that were already written are reported as duplicates. */
const appendRetrying = (
  target: ImportTarget,
  appends: readonly GivenAppend[],
  options: ImportOptions,
): Promise<readonly GivenAppendResult[]> =>
  retrying(({ timeoutMs }) => target.append(appends, { timeoutMs, signal: options.signal }), {
    ...retryPolicy,
    ...options,
  })

/** Rejects a command whose events `upcast` has split or dropped, because their sequences are not consecutive. */
function checkConsecutive(events: readonly EventEnvelope[], where: string): void {
  const odd = events.find(({ sequence }, at) => at > 0 && sequence !== (events[at - 1]?.sequence ?? 0) + 1)
  if (odd === undefined) return
  const text = `${where}: ${odd.id} does not follow the event before it, because upcast has split or dropped events of this command. Export the history again without --upcast`
  throw new GlynError('INVALID_ARGUMENT', text)
}

/** Adds the line number to an error that concerns a single command. */
function withLine(error: unknown, name: string, commands: readonly ImportCommand[]): unknown {
  if (!isGlynError(error)) return error
  const { aggregate, commandId } = (error.details ?? {}) as Partial<EventEnvelope>
  const failed = commands.find(
    ({ events: [first] }) =>
      first?.commandId === commandId &&
      first?.aggregate.type === aggregate?.type &&
      first?.aggregate.id === aggregate?.id,
  )
  if (failed === undefined) return error
  const { message } = withSuggestion({ UNKNOWN_AGGREGATE_TYPE: aggregate?.type ?? '' }, error) as GlynError
  // biome-ignore lint/plugin: This only spells the sentence.
  const text = `${name}, line ${failed.line}: ${message}${message.endsWith('?') ? '' : '.'} Valid events may already have been imported. Correct the file, and import it again`
  return new GlynError(error.code, text, { cause: error, details: error.details })
}

function conflictError(name: string, conflicts: readonly [Conflict, ...Conflict[]]): GlynError {
  const [{ aggregate, line, expected, found, commandId }] = conflicts
  const more = conflicts.length > 1 ? `, and ${conflicts.length - 1} more aggregates like it` : ''
  const what =
    found === null
      ? `command ${commandId} already exists with different events`
      : `expected at sequence ${expected}, but it is at ${found}`
  const text = `${name}, line ${line}: ${aggregateName(aggregate)} in the store differs from the file: ${what}${more}. This command and later ones were not written to that aggregate`
  return new GlynError('SEQUENCE_CONFLICT', text, {
    details: { conflicts: conflicts.slice(0, listedConflictsMax), count: conflicts.length },
  })
}
