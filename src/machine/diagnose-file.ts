// Asks the machine why a file failed, because SQLite reports most causes as "unable to open" or "disk I/O error".
// The file itself is never opened, since closing it would release SQLite's locks.
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  openSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { devNull } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { GlynError, hasCode, isGlynError, messageOf } from '../core/errors.ts'
import { machineFaultOf, machineFaults } from './machine-faults.ts'

/** A failed attempt has closed its files again, so a single free descriptor proves nothing. */
const descriptorsMin = 8
const vagueMessage =
  /unable to open database|disk I\/O error|readonly database|directory does not exist|^(EACCES|ENOENT):/

/** Appends the cause to a message that lacks it. */
export function withDiagnosis(message: string, path: string): string {
  const cause = diagnoseFile(message, path)
  return cause === undefined ? message : `${message}, because ${cause}`
}

/** Returns a cause that `machineFaultOf` recognises, or undefined if the message is clear or the machine shows no fault. */
export function diagnoseFile(message: string, path: string): string | undefined {
  if (!vagueMessage.test(message) || machineFaultOf(message) !== undefined || path === ':memory:')
    return undefined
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
      rmSync(probe, { force: true })
    }
    return undefined
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') return machineFaultOf(messageOf(error))?.cause
    return `${dirname(path)} is missing, so ${machineFaults.vanished.cause}`
  }
}

/** Checks the file and SQLite's side files. For one that is missing, it checks the nearest folder. */
export function describeForeignOwner(path: string): string | undefined {
  for (const suffix of ['', '-wal', '-shm']) {
    let file = resolve(path + suffix)
    while (!existsSync(file) && dirname(file) !== file) file = dirname(file)
    if (codeOf(() => accessSync(file, constants.R_OK | constants.W_OK)) !== 'EACCES') continue
    const { uid } = statSync(file)
    if (uid === (process.getuid?.() ?? uid)) continue
    const text = `${file} ${machineFaults.owner.cause} (uid ${uid}, while this process has uid ${process.getuid?.()})`
    const isEmpty = codeOf(() => readdirSync(file)) === undefined && readdirSync(file).length === 0
    // After chown on a bare mount point, the node would start without its data.
    return isEmpty ? `${text} and is empty, so it needs chown, or ${machineFaults.vanished.cause}` : text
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
  const fault = machineFaultOf(foreign ?? cause.message)
  if (fault === undefined) return error
  const ours = isGlynError(error) && fault.code !== 'OVERLOADED' ? error.code : fault.code
  return new GlynError(ours, `${foreign ?? fault.cause} (${messageOf(error)})`, { cause: error })
}
