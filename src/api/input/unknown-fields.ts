// Turns unknown fields into messages with a suggestion. `status`, the log, `doctor`, `check` and the testing helpers all
// print these messages.

import type { UnknownField } from '../../core/code/unknown-fields.ts'
import { showValue } from '../../core/text/format.ts'
import { isActivity } from '../../readers/activity/define-activity.ts'
import { type DefinitionKind, findDefinitionFields } from '../../readers/definition-fields.ts'
import { findMisspelt } from './misspelt.ts'
import { findNearest } from './suggest.ts'

export interface UnknownFieldReport {
  /** The field with its path, such as `claim` or `upcast.Paid.step`. */
  readonly field: string
  /** The known field that was probably meant, or null. */
  readonly didYouMean: string | null
  /** What is wrong: `aggregate user: the unknown field claim is ignored`. */
  readonly what: string
  /** What to do: `did you mean claims?`. */
  readonly todo: string
}

/** Names from other libraries, in lower case, that no spelling rule would match with ours. */
const synonyms = new Map(
  Object.entries({
    timeZone: ['tz', 'zone'],
    on: ['days', 'weekdays'],
    data: ['payload', 'body'],
    commandId: ['idempotencykey', 'id'],
    expectedSequence: ['expectedversion', 'expectedrevision'],
    emptyState: ['initialstate'],
    claims: ['unique'],
    upcast: ['upcasters', 'migrations'],
    snapshotEvery: ['snapshots', 'snapshotfrequency', 'snapshotinterval'],
    attempts: ['retries', 'maxretries', 'maxattempts'],
    rejected: ['onrejected', 'onrejection', 'onreject'],
    filter: ['aggregates', 'aggregatetypes', 'eventtypes', 'events'],
    parameters: ['params', 'schema'],
    poolSize: ['max'],
  }).flatMap(([ours, others]) => others.map(other => [other, ours] as const)),
)

function suggestionFor({ name, known, isClassMember }: UnknownField): string | null {
  if (isClassMember) return findMisspelt(name, known)
  const synonym = synonyms.get(name.toLowerCase())
  if (synonym !== undefined && known.includes(synonym)) return synonym
  return findMisspelt(name, known) ?? findNearest(name, known)
}

/** Quotes an unusual name, so that it cannot break a line of a terminal or a log. */
const shown = (name: string): string => (/^[\w$.() -]{1,100}$/.test(name) ? name : showValue(name, 100))

/** Describes each field once. `owner` names the definition or call that has them, such as `aggregate user`. */
export function reportUnknownFields(
  owner: string,
  fields: readonly UnknownField[],
): readonly UnknownFieldReport[] {
  const reports = new Map<string, UnknownFieldReport>()
  for (const one of fields) {
    const didYouMean = suggestionFor(one)
    if (one.isClassMember && didYouMean === null) continue
    const field = one.within === '' ? one.name : `${one.within}.${one.name}`
    const place = one.within === '' ? '' : ` in ${shown(one.within)}`
    reports.set(field, {
      field,
      didYouMean,
      what: `${owner}: the unknown field ${shown(one.name)}${place} is ignored`,
      todo:
        didYouMean === null
          ? `remove it, or begin its name with _ to keep it. The known fields are ${one.known.join(', ')}`
          : `did you mean ${didYouMean}?`,
    })
  }
  return [...reports.values()]
}

/** Returns the unknown fields of a definition, whether or not a `define…` function has returned it. It is pure. */
export function unknownFieldsOf(kind: DefinitionKind, definition: unknown): readonly UnknownFieldReport[] {
  const { type, name } = (definition ?? {}) as { readonly type?: unknown; readonly name?: unknown }
  const owner = `${isActivity(definition) ? 'activity' : kind} ${String(kind === 'aggregate' ? type : name)}`
  return reportUnknownFields(owner, findDefinitionFields(kind, definition))
}

/** Formats a report as one line. */
export const unknownFieldText = ({ what, todo }: UnknownFieldReport): string => `${what}; ${todo}`
