// Reports failures of reading or writing a file that the user has named.

import { GlynError } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import { toMachineError } from './diagnose-file.ts'

/** Converts file system errors to a `GlynError`, and returns other errors unchanged. */
export function toFileError(error: unknown, path: string): unknown {
  const { code, syscall } = (error ?? {}) as NodeJS.ErrnoException
  if (code === 'ENOSPC') return new GlynError('STORE_FULL', `${path}: the disk is full`, { cause: error })
  if (typeof code !== 'string' || typeof syscall !== 'string') return error
  const known = toMachineError(error as Error)
  const text = `${path} cannot be read or written: ${known.message}`
  return new GlynError(code === 'EIO' ? 'EVENT_STORE_ERROR' : 'INVALID_ARGUMENT', text, {
    cause: error,
    fault: faultOf(known),
  })
}
