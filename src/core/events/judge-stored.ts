// Judges a stored event for a release that is about to read it. The release gate and `check` share this.
import type { AnyAggregate } from '../aggregate/aggregate.ts'
import { messageOf } from '../errors.ts'
import type { FindRenamed } from './declaration.ts'
import { fitStored, fitsUnread, misfitFieldIn, misfitIn, remedyFor, remedyForError } from './fit-event.ts'
import type { StoredEvent } from './record.ts'
import { parseSealed } from './sealed-data.ts'
import type { Misfit } from './upcast.ts'

export interface Objection {
  /** Names all misfits of this kind, as `--accept-misfits` takes it: `account/Deposited/v1/cents`. */
  readonly name: string
  readonly misfit: Misfit
  readonly reason: string
  readonly remedy: string
  /** The field that is missing or has another type. */
  readonly path?: readonly PropertyKey[] | undefined
  /** Undefined if a field seems to be renamed. */
  readonly error?: unknown
  /** Set if the event fits for now, but would not once its subject is forgotten. */
  readonly isOfErasedForm?: true
}

/** A decrypted event, with the form that replaces it when its subject is forgotten. */
export interface JudgedEvent extends StoredEvent {
  readonly erasedForm?: StoredEvent | undefined
}

/** `storedData` is the event's data before decryption. */
export function withErasedForm(opened: StoredEvent, storedData: string): JudgedEvent {
  const { rest, restAs } = parseSealed(storedData) ?? {}
  if (rest === undefined || opened.isErased) return opened
  return { ...opened, erasedForm: { ...opened, ...restAs, data: rest } }
}

/** The pattern of {@link Objection.name}. */
export const misfitNamePattern = /^[^/]+\/(.+\/v\d+(\/.*)?|runs@\w+)$/s

function nameOf({ aggregateType, type, version }: StoredEvent, field?: string): string {
  return `${aggregateType}/${type}/v${version}${field === undefined ? '' : `/${field}`}`
}

/** Returns the objection for an error of `fitEvent`, or for a call of it that was stopped. */
export function objectionFor(row: StoredEvent, error: unknown): Objection {
  const [misfit, { path }, remedy] = [misfitIn(error), misfitFieldIn(error), remedyForError(error, row)]
  return { name: nameOf(row, path?.[0]?.toString()), misfit, path, reason: messageOf(error), remedy, error }
}

/** Returns undefined if the release reads the event as it was meant, before and after an erasure. */
export function judgeStored(
  aggregate: AnyAggregate,
  row: JudgedEvent,
  findRenamed: FindRenamed,
): Objection | undefined {
  const objection = judgeForm(aggregate, row, findRenamed)
  if (objection !== undefined || row.erasedForm === undefined) return objection
  const erased = judgeForm(aggregate, row.erasedForm, findRenamed)
  if (erased === undefined) return undefined
  // The erased form is stored in the version that was the newest then, which an older file may not know.
  const isUnknown = erased.misfit === 'unknown-type' || erased.misfit === 'unknown-version'
  return {
    ...erased,
    isOfErasedForm: true,
    reason: `once its subject is erased, ${erased.reason}`,
    remedy: isUnknown
      ? erased.remedy
      : `let the upcasters of ${row.type} in the file of ${aggregate.type} also convert the stand-ins that \`personal\` gave the event when it was written`,
  }
}

function judgeForm(
  aggregate: AnyAggregate,
  row: StoredEvent,
  findRenamed: FindRenamed,
): Objection | undefined {
  if (fitsUnread(aggregate, row)) return undefined
  const { type, version } = row
  try {
    for (const part of fitStored(aggregate, row)) {
      const { dropped, added } = findRenamed(type, part) ?? {}
      if (dropped === undefined) continue
      return {
        name: nameOf(row, dropped),
        misfit: 'invalid-data',
        reason: `${aggregate.type}: ${type} v${version} has the field ${dropped}, which its schema drops, and lacks ${added}, which its schema adds`,
        remedy: `if the field was renamed, ${remedyFor('invalid-data', aggregate.type, type)}. Otherwise drop the one field and add the other in two deployments`,
      }
    }
    return undefined
  } catch (error) {
    return objectionFor(row, error)
  }
}
