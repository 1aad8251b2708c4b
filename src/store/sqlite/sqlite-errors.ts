// Maps SQLite errors to GlynErrors.

import { InvariantError } from '../../core/assert.ts'
import { type ErrorCode, GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import { type Fault, faultOf } from '../../core/failures/faults.ts'
import { diagnoseFile, withDiagnosis } from '../../machine/diagnose-file.ts'
import type { LogReader } from '../../raft/raft.ts'
import { lockHoldersOf } from './locks/lock-holders.ts'

/** Converts an error to a GlynError or InvariantError. `location` is the path of the database. */
export function toStoreError(error: unknown, location: string): Error {
  if (isGlynError(error) || error instanceof InvariantError) return error
  const message = messageOf(error)
  const code = sqliteCodeOf(error)
  if (code === null) {
    const { message, fault } = withDiagnosis(error, location)
    return new GlynError('EVENT_STORE_ERROR', `store ${location}: ${message}`, { cause: error, fault })
  }
  if (code.startsWith('SQLITE_CONSTRAINT')) {
    return new InvariantError(`store ${location}: a unique constraint was violated: ${message}`)
  }
  const text = explanations.find(([prefix]) => code.startsWith(prefix))
  const [, ours, explanation] = text ?? [code, 'EVENT_STORE_ERROR' as const, 'SQLite failed']
  const holders = isLocked(error) ? lockHoldersOf(location, 'write') : []
  const who = holders.length === 0 ? '' : `: ${holders.join(', ')}`
  const found = diagnoseFile(error, location)
  return new GlynError(ours, `store ${location}: ${found?.text ?? explanation}${who} (${code}: ${message})`, {
    cause: error,
    details: { sqlite: code },
    fault: found?.fault,
  })
}

/** Runs a read, and converts its error. */
type Guard = <Result>(action: () => Result) => Result

/** Returns a guard that converts errors with {@link toStoreError}. */
export function guardOf(location: string): Guard {
  return action => {
    try {
      return action()
    } catch (error) {
      throw toStoreError(error, location)
    }
  }
}

export const guardedLog = (log: LogReader, guarded: Guard): LogReader => ({
  entries: (from, to, bytesMax) => guarded(() => log.entries(from, to, bytesMax)),
  term: index => guarded(() => log.term(index)),
  hash: index => guarded(() => log.hash(index)),
})

const explanations: readonly (readonly [prefix: string, code: ErrorCode, explanation: string])[] = [
  ['SQLITE_FULL', 'STORE_FULL', 'the disk is full'],
  ['SQLITE_READONLY', 'STORE_READ_ONLY', 'the file or its directory cannot be written'],
  ['SQLITE_PERM', 'STORE_READ_ONLY', 'the file or its directory cannot be written'],
  ['SQLITE_CANTOPEN', 'STORE_READ_ONLY', 'the file cannot be opened or created; check the permissions'],
  ['SQLITE_NOTADB', 'STORE_CORRUPT', 'the file is not a SQLite database'],
  [
    'SQLITE_CORRUPT',
    'STORE_CORRUPT',
    'the file is damaged; keep it, and restore its content from another replica, or start an empty node if a database holds the log',
  ],
  [
    'SQLITE_IOERR',
    'EVENT_STORE_ERROR',
    'the disk failed; nothing since the last acknowledged write is certain',
  ],
  ['SQLITE_BUSY', 'EVENT_STORE_ERROR', 'another program has locked the database'],
]

/** Returns the code of a SqliteError, such as `SQLITE_IOERR_FSYNC`, or null for other errors. */
export function sqliteCodeOf(error: unknown): string | null {
  const code = error instanceof Error ? (error as { code?: unknown }).code : undefined
  return typeof code === 'string' && code.startsWith('SQLITE_') ? code : null
}

/** SQLite found a page that it cannot read. */
export const isCorrupt = (error: unknown): boolean =>
  sqliteCodeOf(error)?.startsWith('SQLITE_CORRUPT') === true

/** Reads from a derived table (see `derived-tables.ts`). If the table is damaged, the reader gets by without it. */
export function unlessCorrupt<Result>(read: () => Result, otherwise: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (isCorrupt(error)) return otherwise()
    throw error
  }
}

/** Another connection held a lock for longer than the busy timeout. */
export const isLocked = (error: unknown): boolean => sqliteCodeOf(error)?.startsWith('SQLITE_BUSY') === true

/** An error in a form that can be sent between threads, which does not preserve classes. */
export interface ErrorMessage {
  readonly code: ErrorCode | 'INVARIANT'
  readonly message: string
  readonly details: unknown
  readonly fault?: Fault | undefined
}

export function toErrorMessage(error: Error): ErrorMessage {
  if (isGlynError(error))
    return { code: error.code, message: error.message, details: error.details, fault: faultOf(error) }
  return { code: 'INVARIANT', message: error.message, details: undefined }
}

export function fromErrorMessage({ code, message, details, fault }: ErrorMessage): Error {
  if (code === 'INVARIANT') return new InvariantError(message)
  return new GlynError(code, message, { details, fault })
}
