// Finds the config directory of a command that runs the application's code on this machine.
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { GlynError } from '../../core/errors.ts'
import type { Io } from '../io.ts'
import { findPath } from '../settings/clean-value.ts'

export const configOf = (io: Io, flags: { readonly config?: string }): string =>
  directoryOf(io, '--config', flags.config ?? (io.env['GLYN_CONFIG'] || './config'))

export function directoryOf(io: Io, flag: string, input: string): string {
  const path = resolve(io.cwd, findPath(input, io))
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return path
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${flag}: ${path} is not a directory. Name the config directory of the application.`,
  )
}
