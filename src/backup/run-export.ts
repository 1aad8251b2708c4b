// Writes an export: to a stream, or to a file that gets its name when it is whole. An interrupted one goes on where it was.
import { hash } from 'node:crypto'
import { existsSync, realpathSync, rmSync } from 'node:fs'
import { type FileHandle, open, rename } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { GlynError, hasCode } from '../core/errors.ts'
import type { Positions } from '../core/position.ts'
import { formatToken, orderOf, parseToken } from '../core/token.ts'
import { type DirectoryLock, lockDirectory } from '../store/directory-lock.ts'
import { syncDirectory } from '../store/sync-directory.ts'
import { type EventSource, wayOf } from './event-source.ts'
import type { ExportFormat, ExportFormatName } from './export-format.ts'
import { createExportFormat } from './export-formats.ts'
import { differenceOf, type ExportHeader, exportVersion } from './export-header.ts'
import { readExport, toProgress } from './export-reader.ts'
import { createExportWriter, type ExportProgress, newProgress } from './export-writer.ts'

/** Text that is gathered before it is written. */
const writeCharacters = 256 * 1024
/** Events between two reports of progress. */
const progressEvents = 1000

export interface ExportOptions {
  readonly format: ExportFormatName
  /** A token: what comes after it is exported; empty for everything. */
  readonly from: string
  /** Only aggregates of these types; null for all. */
  readonly types: readonly string[] | null
  readonly signal: AbortSignal
  readonly onProgress?: (progress: {
    readonly events: number
    readonly done: number
    readonly total: number
  }) => void
}

export interface ExportSummary {
  readonly events: number
  readonly commands: number
  readonly hash: string
  /** Where a later export goes on. */
  readonly token: string
  /** Events that were in the file already when this run began. */
  readonly resumedAfter: number
  /** What is not in it, and why, in words. */
  readonly remarks: readonly string[]
}

/** A file that is not whole yet has this ending. */
export const partOf = (file: string): string => `${file}.part`

/**
 * Writes `<file>.part`, and renames it when it is durable. A part that is there and is of the same export is gone on with
 * after its last good block. Throws INVALID_ARGUMENT when `file` is there, or a part of another export or of one that still
 * writes it, and what the source throws; the part stays then, for the next attempt.
 */
export async function exportToFile(
  source: EventSource,
  file: string,
  options: ExportOptions,
): Promise<ExportSummary> {
  const unlock = lockPart(partOf(file))
  try {
    return await writeFile(source, file, options)
  } finally {
    unlock()
  }
}

async function writeFile(source: EventSource, file: string, options: ExportOptions): Promise<ExportSummary> {
  if (existsSync(file))
    throw new GlynError('INVALID_ARGUMENT', `${file} is there already; name another file, or move it away`)
  const part = partOf(file)
  const header = headerOf(source, options)
  const found = existsSync(part) ? await readPart(part, header) : null
  const handle = await openFile(part, found === null ? 'w' : 'r+')
  try {
    let at = found?.progress.bytes ?? 0
    if (found !== null) await handle.truncate(at)
    const summary = await write(source, options, {
      header,
      found,
      async put(text) {
        const bytes = Buffer.from(text)
        await writeAll(handle, bytes, at)
        at += bytes.length
      },
    })
    await handle.sync()
    await handle.close()
    await rename(part, file)
    syncDirectory(dirname(file))
    return summary
  } catch (error) {
    await handle.close()
    throw toFileError(error, part)
  }
}

/** `put` resolves when more may come. */
export const exportToStream = (
  source: EventSource,
  put: (text: string) => Promise<void>,
  options: ExportOptions,
): Promise<ExportSummary> => write(source, options, { header: headerOf(source, options), found: null, put })

const headerOf = (source: EventSource, { format, from, types }: ExportOptions): ExportHeader => ({
  version: exportVersion,
  format,
  history: source.history,
  scope: source.scope,
  partitions: source.partitions,
  from: formatToken(parseKnown(from, source)),
  types: types === null ? null : [...new Set(types)].sort(),
  ...(source.upcast === true ? { upcast: true } : {}),
  ...(source.order === undefined ? {} : { order: source.order }),
  startedAt: new Date().toISOString(),
})

function parseKnown(from: string, { partitions }: EventSource): Positions {
  const positions = parseToken(from)
  const unknown = [...positions.keys()].filter(partition => partition < 1 || partition > partitions)
  if (unknown.length === 0) return positions
  throw new GlynError(
    'INVALID_ARGUMENT',
    `token ${from} names partition ${unknown.join(', ')}; allowed: 1 to ${partitions}`,
  )
}

async function write(
  source: EventSource,
  options: ExportOptions,
  target: {
    readonly header: ExportHeader
    readonly found: GoodPart | null
    readonly put: (text: string) => Promise<void>
  },
): Promise<ExportSummary> {
  const { signal, onProgress } = options
  const { header, found, put } = target
  const format = found?.format ?? createExportFormat(options.format, source)
  const progress = found?.progress ?? newProgress(parseToken(header.from))
  const resumedAfter = progress.events
  const writer = createExportWriter(format, progress)
  const way = wayOf(source.heads, header.from)
  const tell = (): void =>
    onProgress?.({ events: progress.events, done: way.done(progress.positions), total: way.total })
  let text = found === null ? writer.begin({ ...header }) : ''
  // What the file says is of no order, and is gone on with there all the same.
  const from = `${formatToken(progress.positions)}${found === null ? orderOf(options.from) : ''}`
  let count = 0
  const events = source.events({ from, types: options.types, signal })
  for await (const event of events) {
    text += writer.add(event)
    if (text.length >= writeCharacters) {
      await put(text)
      text = ''
    }
    count += 1
    if (count % progressEvents === 0) tell()
  }
  // Whoever reads a source that was told to stop is told the end, and not that it is none.
  signal.throwIfAborted()
  // In an order it matters how far partitions without events for this export are.
  const end = source.order === undefined ? '' : (events.token?.() ?? '')
  for (const [partition, index] of parseToken(end)) progress.positions.set(partition, index)
  await put(text + writer.end())
  tell()
  return {
    events: progress.events,
    commands: progress.commands,
    hash: progress.content.text(),
    token: `${formatToken(progress.positions)}${orderOf(end)}`,
    resumedAfter,
    remarks: source.remarks(),
  }
}

interface GoodPart {
  readonly progress: ExportProgress
  /** As its first line has it: a part that 0.1.0 began has its own source of CloudEvents to the end. */
  readonly format: ExportFormat
}

/** What of the part is good; null when nothing is. Throws INVALID_ARGUMENT for a part of another export. */
async function readPart(part: string, wanted: ExportHeader): Promise<GoodPart | null> {
  const handle = await openFile(part, 'r')
  let format: ExportFormat | null = null
  let good: GoodPart | null = null
  try {
    for await (const read of readExport(handle.createReadStream({ autoClose: false }), part)) {
      if (read.type === 'header') {
        format = read.format
        const difference = differenceOf(read.header, wanted)
        if (difference === null) continue
        const text = `${part} is the part of another export: ${difference}; move it away, or name another file`
        throw new GlynError('INVALID_ARGUMENT', text)
      }
      // Whole, but not renamed: it is written anew, with what has happened since.
      if (read.type === 'end') return null
      if (!read.isLast && format !== null) good = { progress: toProgress(read.progress), format }
    }
  } catch (error) {
    // Cut off by the interruption, or by a power cut somewhere in the middle: what comes before is good.
    if (!hasCode(error, 'FILE_DAMAGED')) throw toFileError(error, part)
  } finally {
    await handle.close()
  }
  return good
}

async function openFile(path: string, flags: string): Promise<FileHandle> {
  try {
    return await open(path, flags, 0o600)
  } catch (error) {
    throw toFileError(error, path)
  }
}

async function writeAll(handle: FileHandle, bytes: Buffer, at: number): Promise<void> {
  for (let done = 0; done < bytes.length; ) {
    const { bytesWritten } = await handle.write(bytes, done, bytes.length - done, at + done)
    done += bytesWritten
  }
}

/** The errors of the file system in our words; all others as they are. */
export function toFileError(error: unknown, path: string): unknown {
  const { code, syscall } = (error ?? {}) as NodeJS.ErrnoException
  if (code === 'ENOSPC') return new GlynError('STORE_FULL', `${path}: the disk is full`, { cause: error })
  if (typeof code !== 'string' || typeof syscall !== 'string') return error
  const text = `${path} cannot be read or written: ${(error as Error).message}`
  return new GlynError(code === 'EIO' ? 'EVENT_STORE_ERROR' : 'INVALID_ARGUMENT', text, { cause: error })
}

// One export writes a part at a time: two of them would write into each other, and the first that ends would name what the
// other still changes.

/**
 * Returns how to let it go. The lock lies in the temporary folder: files may go to network shares, which know no locks. Throws
 * INVALID_ARGUMENT while another process of this machine holds it.
 */
function lockPart(part: string): () => void {
  let lock: DirectoryLock
  try {
    const place = join(realpathSync(dirname(part)), basename(part))
    lock = lockDirectory(join(tmpdir(), `glyn-export-${hash('sha256', place).slice(0, 32)}`))
  } catch (error) {
    // Without a temporary folder that can be written there is an export all the same.
    if (!hasCode(error, 'ALREADY_RUNNING')) return () => {}
    const { pid } = error.details as { readonly pid: number | null }
    const who = pid === null ? 'another export' : `another export (process ${pid})`
    throw new GlynError('INVALID_ARGUMENT', `${who} writes ${part}; wait for it, or name another file`, {
      cause: error,
    })
  }
  return () => {
    // Before it is let go: nobody else can have it yet.
    rmSync(lock.directory, { recursive: true, force: true })
    lock.release()
  }
}
