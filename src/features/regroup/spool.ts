// Holds the old history between the passes. A backup has one partition after the other, and the merge needs all at once.
import { closeSync, openSync, readSync, writeFileSync } from 'node:fs'
import { invariant } from '../../core/assert.ts'
import { toFileError } from '../../machine/file-error.ts'
import { removeFileSync } from '../../machine/remove-file.ts'

export interface Spool {
  /** Returns a function that reads the bytes again. */
  add(bytes: Uint8Array): () => Uint8Array
  /** It is idempotent. After a failure, the restore removes the file. */
  close(): void
  remove(): void
}

export const memorySpool: Spool = { add: bytes => () => bytes, close() {}, remove() {} }

/** The file is created on first use. */
export function fileSpool(path: string): Spool {
  let file: number | undefined
  let size = 0

  function read(offset: number, length: number): Uint8Array {
    const bytes = Buffer.allocUnsafe(length)
    invariant(file !== undefined && readSync(file, bytes, 0, length, offset) === length, 'the spool is whole')
    return bytes
  }

  function close(): void {
    if (file !== undefined) closeSync(file)
    file = undefined
  }

  return {
    add(bytes) {
      try {
        file ??= openSync(path, 'wx+', 0o600)
        writeFileSync(file, bytes)
      } catch (error) {
        throw toFileError(error, path)
      }
      const offset = size
      size += bytes.length
      // A closure here would keep the bytes in memory.
      return read.bind(undefined, offset, bytes.length)
    },
    close,
    remove() {
      close()
      removeFileSync(path)
    },
  }
}
