// Derives command ids from their causes, so a command that is sent again always has the same id.
import { createHash } from 'node:crypto'
import type { Metadata } from '../../core/aggregate/command.ts'
import { causationName, ownIdPrefix, scheduledForName } from '../../core/aggregate/system-types.ts'
import { limits } from '../../core/limits.ts'

/** The id that delivers an event to a process. See `restores.ts` for `restore`. */
export const inputId = (process: string, eventId: string, restore?: number): string =>
  derived(withRestoreNumber('in', restore), process, eventId)

/** The id of command number `ordinal` in an instance's step `sequence`. The `mark` of a run's command replaces both. */
export const outputId = (
  process: string,
  instance: string,
  step: { sequence: number; ordinal: number; mark?: string | undefined },
): string =>
  derived(
    'out',
    process,
    step.mark === undefined ? outputEntry(instance, step) : `${step.mark}~0.0/${instance}`,
  )

const markOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16)

/**
 * Identifies a command of a run by its name and the run's start event. After an import, a run's events arrive sooner, so
 * the numbers of its steps differ, but neither of these does.
 */
export const commandMark = (name: string, metadata: Metadata): string =>
  markOf(`${causeOf(metadata)}\n${name}`)

/** Names the event and the timer's date that have caused a command. It is empty if the metadata has neither. */
export const causeOf = (metadata: Metadata): string =>
  `${metadata[scheduledForName] ?? ''}${metadata[causationName] ?? ''}`

/** The id of a command whose own id belongs to an imported command; see `imported-ids.ts`. */
export function renewedId(commandId: string, metadata: Metadata): string {
  const [kind = '', process = '', ...entry] = commandId.slice(ownIdPrefix.length).split('/')
  return derived(kind, process, `${markOf(causeOf(metadata))}~${entry.join('/')}`)
}

/** The start of the id of every command that a step of this process has decided. */
export const outputPrefix = (process: string): string => `${ownIdPrefix}out/${process}/`

const sentPattern = new RegExp(`^${ownIdPrefix}(?:out|again)/([^/]+)/`)

/** Returns the process whose step has decided this command, or undefined for any other command. */
export const senderOf = (commandId: string): string | undefined => sentPattern.exec(commandId)?.[1]

/**
 * Returns the step that decided a command of this instance, or undefined for any other command. The id of an instance with
 * a very long name is a hash, which counts as decided by its latest step.
 */
export function decidingStep(commandId: string, process: string, instance: string): number | undefined {
  const prefix = outputPrefix(process)
  if (!commandId.startsWith(prefix)) return undefined
  const [, sequence, sender] = /^(?:\w+~)?(\d+)\.\d+\/(.*)$/s.exec(commandId.slice(prefix.length)) ?? []
  if (sequence === undefined) return Number.POSITIVE_INFINITY
  return sender === instance ? Number(sequence) : undefined
}

/** Identifies a command within its process. */
export const outputEntry = (instance: string, step: { sequence: number; ordinal: number }): string =>
  `${step.sequence}.${step.ordinal}/${instance}`

/** The id of a refused command that an operator sends again. */
export const outputAgainId = (entry: string, process: string, attempt: number): string =>
  attempt === 1 ? derived('out', process, entry) : derived('again', process, `${attempt}/${entry}`)

/** The id that adds a refused attempt to the list of refused commands. */
export const refusedId = (entry: string, process: string, attempt: number, restore?: number): string =>
  derived(withRestoreNumber('refused', restore), process, `${attempt}/${entry}`)

/** The id that records that the list had no space for this entry in step `sequence`. */
export const unlistedId = (entry: string, process: string, sequence: number): string =>
  derived('unlisted', process, `${sequence}/${entry}`)

/** The id that removes a parked event from the list once it is done. */
export const settledId = (entry: string, process: string, attempts: number): string =>
  derived('settled', process, `${attempts}/${entry}`)

/** The id that delivers a command's rejection to its instance. */
export const rejectionId = (process: string, instance: string, step: { sequence: number; ordinal: number }) =>
  derived('no', process, `${step.sequence}.${step.ordinal}/${instance}`)

/**
 * The id that delivers an input parked in this step. `part` is set for all but the last part of an event that upcasting
 * has since split.
 */
export const waitedId = (process: string, instance: string, step: number, part?: number): string =>
  derived('waited', process, `${step}${part === undefined ? '' : `.${part}`}/${instance}`)

/** The id that drops an input parked in this step. */
export const passedOverId = (process: string, instance: string, step: number): string =>
  derived('over', process, `${step}/${instance}`)

/** The id that transfers an instance of another process to this one. */
export const takenOverId = (process: string, from: string, instance: string): string =>
  derived('taken-over', process, `${from}/${instance}`)

/** The id that migrates an idle instance to this version. */
export const migratedId = (process: string, instance: string, version: number): string =>
  derived('migrate', process, `${version}/${instance}`)

/** The id that stores this turn of a workflow's run. */
export const turnId = (process: string, instance: string, turn: number): string =>
  derived('turn', process, `${turn}/${instance}`)

export const isTurnId = (commandId: string): boolean => commandId.startsWith(`${ownIdPrefix}turn/`)

/** The id that fires a timer set in step `setBy`. */
export const dueId = (process: string, instance: string, timer: { setBy: number; name: string }): string =>
  derived('due', process, `${timer.setBy}/${timer.name}/${instance}`)

/** Adds the restore number, because the same id may have had another cause before the restore. */
const withRestoreNumber = (kind: string, restore: number | undefined): string =>
  restore === undefined ? kind : `${kind}@${restore}`

/** Process and timer names contain no slash, so different causes get different ids. */
function derived(kind: string, process: string, cause: string): string {
  const id = `${ownIdPrefix}${kind}/${process}/${cause}`
  if (Buffer.byteLength(id) <= limits.nameBytesMax) return id
  return `${ownIdPrefix}${kind}/${process}/sha256-${createHash('sha256').update(cause).digest('hex')}`
}
