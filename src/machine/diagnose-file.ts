// Asks the machine why a file failed, because SQLite reports most causes as "unable to open" or "disk I/O error".
// The file itself is never opened, since closing it would release SQLite's locks.

import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  openSync,
  readdirSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { devNull } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { isClutter } from '../core/code/folder-clutter.ts'
import { GlynError, hasCode, isGlynError, messageOf } from '../core/errors.ts'
import { chainOf, type Fault, faultOf } from '../core/failures/faults.ts'
import { fieldOf } from '../core/failures/thrown-value.ts'
import { hasDependencyText } from '../core/foreign-texts/dependencies.ts'
import { machineFaultNamed, machineFaults } from './machine-faults.ts'
import { removeScratch } from './remove-file.ts'

/** A failed attempt has closed its files again, so a single free descriptor proves nothing. */
const descriptorsMin = 8
const vagueCodes = /^(SQLITE_(CANTOPEN|IOERR|READONLY)|EACCES$|ENOENT$)/

export interface Diagnosis {
  readonly fault: Fault
  readonly text: string
}

const isVague = (error: unknown): boolean =>
  faultOf(error) === undefined &&
  chainOf(error).some(one => {
    const code = fieldOf(one, 'code')
    return (typeof code === 'string' && vagueCodes.test(code)) || hasDependencyText(one, 'missingFolder')
  })

/** Returns the message and the cause of an error, with what the machine shows about a cause that the error hides. */
export function withDiagnosis(
  error: unknown,
  path: string,
  message = messageOf(error),
): { readonly message: string; readonly fault: Fault | undefined } {
  const found = diagnoseFile(error, path)
  if (found === undefined) return { message, fault: faultOf(error) }
  return { message: `${message}, because ${found.text}`, fault: found.fault }
}

/** Returns undefined if the error is clear, or if the machine shows no fault. */
export function diagnoseFile(error: unknown, path: string): Diagnosis | undefined {
  if (path === ':memory:' || !isVague(error)) return undefined
  const foreign = describeForeignOwner(path)
  if (foreign !== undefined) return foreign
  const probe = join(dirname(path), '.glyn-probe')
  const opened: number[] = []
  try {
    try {
      while (opened.length < descriptorsMin) opened.push(openSync(devNull, 'r'))
      writeFileSync(probe, '\n', { flag: 'wx' })
    } finally {
      for (const descriptor of opened) closeSync(descriptor)
      removeScratch(probe)
    }
    return undefined
  } catch (failure) {
    if (fieldOf(failure, 'code') === 'ENOENT')
      return { fault: 'vanished', text: `${dirname(path)} is missing, so ${machineFaults.vanished.cause}` }
    const fault = faultOf(failure)
    const text = machineFaultNamed(fault)?.cause
    return fault === undefined || text === undefined ? undefined : { fault, text }
  }
}

/** Checks the file and SQLite's side files. For one that is missing, it checks the nearest folder. */
export function describeForeignOwner(path: string): Diagnosis | undefined {
  for (const suffix of ['', '-wal', '-shm']) {
    let file = resolve(path + suffix)
    while (!existsSync(file) && dirname(file) !== file) file = dirname(file)
    if (codeOf(() => accessSync(file, constants.R_OK | constants.W_OK)) !== 'EACCES') continue
    const { uid } = statSync(file)
    if (uid === (process.getuid?.() ?? uid)) continue
    const text = `${file} ${machineFaults.owner.cause} (uid ${uid}, while this process has uid ${process.getuid?.()})`
    const isEmpty =
      codeOf(() => readdirSync(file)) === undefined &&
      readdirSync(file).every(name => name !== 'lost+found' && isClutter(name))
    // After chown on a bare mount point, the node would start without its data.
    if (!isEmpty) return { fault: 'owner', text }
    return {
      fault: 'vanished',
      text: `${text} and is empty, so it needs chown, or ${machineFaults.vanished.cause}`,
    }
  }
  return undefined
}

function codeOf(action: () => unknown): string | undefined {
  try {
    action()
    return undefined
  } catch (error) {
    return (error as NodeJS.ErrnoException).code
  }
}

/** Converts a system error that the machine has caused to a `GlynError`, and returns other errors unchanged. */
export function toMachineError<Thrown>(error: Thrown): Thrown | GlynError {
  // The readers of key files take every failure for a mistake in the settings.
  const cause = hasCode(error, 'INVALID_CONFIGURATION') ? error.cause : error
  if (isGlynError(cause) || !(cause instanceof Error)) return error
  const { code, path } = cause as NodeJS.ErrnoException
  const foreign = code === 'EACCES' && path !== undefined ? describeForeignOwner(path) : undefined
  const fault = foreign?.fault ?? faultOf(cause)
  const known = machineFaultNamed(fault)
  if (known === undefined) return error
  const ours = isGlynError(error) && known.code !== 'OVERLOADED' ? error.code : known.code
  return new GlynError(ours, `${foreign?.text ?? known.cause} (${messageOf(error)})`, { cause: error, fault })
}
