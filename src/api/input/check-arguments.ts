// Validates the arguments that callers pass to a node.

import type { Metadata } from '../../core/aggregate/command.ts'
import { systemPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import { limits } from '../../core/limits.ts'
import { showValue } from '../../core/text/format.ts'
import type { SharedSettings } from '../node-api.ts'
import type { ParkedSelection } from '../readers/queries-api.ts'

/** Returns the number, or throws NON_POSITIVE_ARGUMENT that names it. */
export function checkPositive(field: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value
  throw new GlynError(
    'NON_POSITIVE_ARGUMENT',
    `${field} is ${showValue(value)}; allowed: a positive whole number`,
  )
}

/** Validates some or all of the cluster-wide settings. Throws INVALID_ARGUMENT. */
export function checkSharedSettings(settings: unknown): Partial<SharedSettings> {
  const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0
  const allowed: Readonly<Record<string, readonly [string, (value: unknown) => boolean]>> = {
    replicas: [
      `an odd number from 1 to ${limits.replicasMax}`,
      value => isCount(value) && value <= limits.replicasMax && value % 2 === 1,
    ],
    replaceAfterMs: ['0 (never), or milliseconds', isCount],
    placement: ['hash, ring', value => value === 'hash' || value === 'ring'],
  }
  const entries = typeof settings === 'object' && settings !== null ? Object.entries(settings) : []
  if (entries.length === 0)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `no setting was specified; allowed: ${Object.keys(allowed).join(', ')}`,
    )
  for (const [name, value] of entries) {
    const [what, isValid] = allowed[name] ?? []
    if (what === undefined || isValid === undefined)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${name} is not a setting that can be changed; allowed: ${Object.keys(allowed).join(', ')}`,
      )
    if (!isValid(value))
      throw new GlynError('INVALID_ARGUMENT', `${name} is ${showValue(value)}; allowed: ${what}`)
  }
  return settings as Partial<SharedSettings>
}

/** Counts metadata entries. Reserved names do not count towards the limit. */
const countUserEntries = (entries: readonly (readonly [string, unknown])[]): number =>
  entries.length <= limits.metadataEntriesMax
    ? entries.length
    : entries.filter(([name]) => !name.startsWith(systemPrefix)).length

/** Returns the map, or throws INVALID_ARGUMENT that names the key. */
export function checkMetadata(metadata: unknown): Metadata {
  const refuse = (what: string): never => {
    throw new GlynError(
      'INVALID_ARGUMENT',
      `metadata ${what}; allowed: up to ${limits.metadataEntriesMax} named strings`,
    )
  }
  if (typeof metadata !== 'object' || metadata === null || Array.isArray(metadata)) {
    return refuse(`is ${showValue(metadata)}`)
  }
  const entries = Object.entries(metadata)
  const count = countUserEntries(entries)
  if (count > limits.metadataEntriesMax) refuse(`has ${count} entries`)
  for (const [key, value] of entries) {
    if (typeof value !== 'string') refuse(`${key} is ${showValue(value)}`)
  }
  return metadata as Metadata
}

/** Returns whether the command is a retry. Throws INVALID_ARGUMENT if a retry has no command id. */
export function checkRetry({
  retry = false,
  commandId,
}: {
  readonly retry?: unknown
  readonly commandId?: string
}): boolean {
  if (typeof retry !== 'boolean') {
    const shown = showValue(retry)
    throw new GlynError('INVALID_ARGUMENT', `retry is ${shown}; allowed: true or false`)
  }
  if (!retry || commandId !== undefined) return retry
  throw new GlynError(
    'INVALID_ARGUMENT',
    'retry is true, but commandId is missing; pass the commandId of the attempt that got no response',
  )
}

/**
 * Validates a selection of dead letters, or throws INVALID_ARGUMENT. `allowed` describes what can identify an entry.
 */
export function checkSelection(selection: unknown, allowed: string): ParkedSelection {
  const { all, of } = (selection ?? {}) as { readonly all?: unknown; readonly of?: unknown }
  if (all === true && of === undefined) return { all }
  if (all === undefined && typeof of === 'string' && of !== '') return { of }
  const found = JSON.stringify(selection) ?? 'nothing'
  throw new GlynError(
    'INVALID_ARGUMENT',
    `the selection to retry or drop is ${found}; allowed: { all: true }, or { of: ${allowed} }`,
  )
}

/** Throws INVALID_ARGUMENT for a field. `where` identifies the item within a batch. */
export function refuseField(where: string, field: string, found: unknown, allowed: string): never {
  throw new GlynError('INVALID_ARGUMENT', `${where}: ${field} is ${showValue(found)}; allowed: ${allowed}`)
}

/** Runs the check, and prefixes the message of a GlynError with `where`. */
export function checkAt<Checked>(where: string, check: () => Checked): Checked {
  try {
    return check()
  } catch (cause) {
    if (!(cause instanceof GlynError)) throw cause
    throw new GlynError(cause.code, `${where}: ${cause.message}`, { cause })
  }
}
