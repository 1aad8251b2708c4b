// The aggregate files as a node has loaded them. Code that loads later compares them with the disk, because a deployment may
// have replaced them since.
import { readFileSync } from 'node:fs'
import { isShortage } from '../machine/machine-faults.ts'
import { type CodePart, hashBytes } from './plugin-parts.ts'
import { realCodePath } from './resolve-links.ts'

export type AggregateFile = {
  /** The absolute path in the config directory. */
  readonly file: string
  /** The file under its real path, followed by its imports. Below `node_modules`, only the file as it was named. */
  readonly parts: readonly Pick<CodePart, 'file' | 'hash'>[]
} & (
  | { readonly aggregateType: string; readonly hasUpcasters: boolean }
  | { readonly aggregateType: null; readonly hasUpcasters: false; readonly problem: string }
)

/** Whether the file and its imports still have the contents that the node has loaded, and no link leads elsewhere. */
export const isUnchanged = ({ file, parts }: AggregateFile): boolean =>
  parts[0] !== undefined &&
  realPathOf(file) === realPathOf(parts[0].file) &&
  parts.every(part => ifReadable(() => hashBytes(readFileSync(part.file))) === part.hash)

/** For code that cannot be run, its text is the only sign of upcasters. */
export const mentionsUpcast = (files: readonly string[]): boolean =>
  files.some(file => /\bupcast\b/.test(ifReadable(() => readFileSync(file, 'utf8')) ?? ''))

/** Returns the path itself if the file is gone. */
export const realPathOf = (file: string): string => ifReadable(() => realCodePath(file)) ?? file

/** A file that is missing or unreadable is an expected state while a release is being copied. */
function ifReadable<Result>(read: () => Result): Result | null {
  try {
    return read()
  } catch (error) {
    if (isShortage(error)) throw error
    return null
  }
}
