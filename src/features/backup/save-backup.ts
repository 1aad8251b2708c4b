// Saves a backup to a file, which gets its final name once it is complete, verified and durable.
import { type BigIntStats, createReadStream, existsSync } from 'node:fs'
import { open, rename, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { GlynError } from '../../core/errors.ts'
import { toFileError } from '../../machine/file-error.ts'
import { machineFaults } from '../../machine/machine-faults.ts'
import { refuseForeignPart } from '../../machine/partial-file.ts'
import { removeAfterFailure, removeFile } from '../../machine/remove-file.ts'
import { decodeEntries } from '../../pubsub/topic-message.ts'
import { syncDirectory } from '../../store/sync-directory.ts'
import type { BackupHeader, BackupPart, BackupSummary } from './backup-contents.ts'
import { backupMagic, readFrames } from './backup-frames.ts'
import { partOf } from './backup-series.ts'
import { type ReadBackupOptions, readBackup } from './read-backup.ts'

export interface BackupProgress {
  readonly onProgress?: (header: BackupHeader, entries: number) => void
  /** Reading waits until this callback has finished. */
  readonly onPart?: (part: BackupPart) => Promise<void> | void
}

/**
 * Throws INVALID_ARGUMENT if the file exists or another backup writes it concurrently. A failed backup leaves no file.
 */
export async function saveBackup(
  source: AsyncIterable<Uint8Array>,
  file: string,
  options: BackupProgress & { readonly signal: AbortSignal },
): Promise<BackupSummary> {
  if (existsSync(file))
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${file} already exists. Choose another file, a name with {date}, or a folder`,
    )
  const part = partOf(file)
  let created: BigIntStats | undefined
  try {
    await refuseForeignPart(part, 'a backup', [backupMagic.toString()])
    // Always create a new file. A process that still writes the old one detects the replacement when it finishes.
    await removeFile(part)
    const handle = await open(part, 'wx', 0o600)
    try {
      created = await handle.stat({ bigint: true })
      // A frame is written while the next one is verified.
      let writing: Promise<void> | undefined
      const onBytes = async (bytes: Buffer): Promise<void> => {
        await writing
        options.signal.throwIfAborted()
        writing = handle.writeFile(bytes)
        // The next `await` throws the error, unless reading has failed first.
        writing.catch(() => {})
      }
      const summary = await readToEnd(source, 'the backup', { ...options, onBytes })
      await writing
      await handle.sync()
      if (!(await isSameFile(part, created)) || existsSync(file))
        throw new GlynError(
          'INVALID_ARGUMENT',
          `${file}: another backup is being written there. Choose another file`,
        )
      await handle.close()
      await rename(part, file)
      syncDirectory(dirname(file))
      return summary
    } finally {
      await handle.close()
    }
  } catch (error) {
    // If the file cannot even be examined, the next backup replaces it.
    const isOurs = created !== undefined && (await isSameFile(part, created).catch(() => false))
    if (isOurs) await removeAfterFailure(part, error)
    if ((error as NodeJS.ErrnoException).code === 'ENOENT' && !existsSync(dirname(file))) {
      const text = `${file} cannot be written, because its folder is missing: the path is wrong, or ${machineFaults.vanished.cause}`
      throw new GlynError('INVALID_ARGUMENT', text, { cause: error, fault: 'vanished' })
    }
    throw toFileError(error, part)
  }
}

/** Returns false if another process has replaced or removed the file. */
async function isSameFile(path: string, created: BigIntStats): Promise<boolean> {
  try {
    const { ino, dev } = await stat(path, { bigint: true })
    return ino === created.ino && dev === created.dev
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}

const readFile = (file: string) => createReadStream(file, { highWaterMark: 1024 * 1024 })

/** Throws FILE_DAMAGED with the kind and location of the damage, and INVALID_ARGUMENT if the file cannot be read. */
export async function verifyBackup(file: string, options: BackupProgress = {}): Promise<BackupSummary> {
  try {
    return await readToEnd(readFile(file), file, options)
  } catch (error) {
    throw toFileError(error, file)
  }
}

/**
 * Yields the parts of a file that {@link saveBackup} has just verified and written. It checks only the checksums of the
 * frames, and throws like {@link verifyBackup}.
 */
export async function* rereadBackup(file: string, summary: BackupSummary): AsyncGenerator<BackupPart> {
  yield { type: 'header', header: summary }
  let end = 0
  try {
    for await (const { kind, body, offset, bytes, isChecksumValid } of readFrames(readFile(file))) {
      if (!isChecksumValid) break
      end = offset + bytes.length
      if (kind === 'entries') yield { type: 'entries', ...decodeEntries(body) }
    }
  } catch (error) {
    throw toFileError(error, file)
  }
  if (end !== summary.bytes)
    throw new GlynError('FILE_DAMAGED', `${file}, byte ${end}: it has changed since it was written`)
  yield { type: 'end', summary }
}

export async function readToEnd(
  source: AsyncIterable<Uint8Array>,
  name: string,
  options: BackupProgress & ReadBackupOptions,
): Promise<BackupSummary> {
  let header: BackupHeader | null = null
  let count = 0
  let summary: BackupSummary | null = null
  for await (const part of readBackup(source, name, options)) {
    await options.onPart?.(part)
    if (part.type === 'header') header = part.header
    else if (part.type === 'end') summary = part.summary
    else if (part.type === 'entries') count += part.entries.length
    if (header !== null) options.onProgress?.(header, count)
  }
  if (summary !== null) return summary
  throw new GlynError('FILE_DAMAGED', `${name}: its end is missing`)
}
