// Compares an aggregate's `personal` with the events that it declares, and those that its history has.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { findUselessRule } from '../../../core/aggregate/check-personal.ts'
import { filledPersonalFields, unclassifiedFields } from '../../../core/aggregate/personal.ts'
import type { Rule } from '../../../core/aggregate/personal-types.ts'
import { isReadablePersonal, wholeData } from '../../../core/events/personal-fields.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { currentVersion } from '../../../core/events/upcast.ts'
import { toJsonSchema } from '../../../core/json/json-schema.ts'
import { copyState } from '../../../core/state/own-state.ts'
import { type CheckContext, deliveredBy } from '../context.ts'
import { finding, plural, type ReleaseFinding } from '../finding.ts'
import type { Definition } from '../release.ts'
import { sampleData } from './sample-data.ts'

const classify =
  "In `personal`, give each field 'keep', or a stand-in such as () => 'erased'. See docs/build/erasure.md."

/** The names of fields by event type. */
class FieldList {
  readonly #byType = new Map<string, Set<string>>()

  add(type: string, names: readonly string[]): void {
    if (names.length > 0) this.#byType.set(type, new Set([...(this.#byType.get(type) ?? []), ...names]))
  }

  /** Returns a text such as `Booked (name, seat); Moved (city)`, or an empty one. */
  describe = (): string =>
    [...this.#byType].map(([type, names]) => `${type} (${[...names].join(', ')})`).join('; ')
}

export async function checkPersonal(
  context: CheckContext,
  subject: Definition<AnyAggregate>,
): Promise<readonly ReleaseFinding[]> {
  const { next, history, redaction } = context
  const { name, definition } = subject
  if (definition.subject === undefined) return []
  const [unclassified, stored] = [new FieldList(), new FieldList()]
  const shown = (fields: readonly string[]) =>
    fields.map(field => (field === wholeData ? 'its data' : redaction.path(field.split('.'))))
  let withoutRest = 0

  const storedTypes = new Set<string>()

  function examine(row: StoredEvent): undefined {
    const isPlain = row.key === undefined && row.isErased !== true
    if (!isPlain && !isReadablePersonal(row)) return
    if (!isPlain && row.personal === undefined) withoutRest += 1
    for (const { type, data: text, personal = isPlain ? [] : [wholeData] } of deliveredBy(next, {}, row)) {
      const event = { type, data: JSON.parse(text) as unknown }
      storedTypes.add(type)
      if (!isPlain) unclassified.add(type, shown(unclassifiedFields(definition, event)))
      if (personal.includes(wholeData)) continue
      const filled = filledPersonalFields(definition, event)
      stored.add(type, shown(filled.filter(field => !personal.includes(field))))
    }
  }

  await context.code.each(history.byAggregate(name), eventIdOf, examine)
  const doubtful: string[] = []
  context.code.run(() => {
    for (const type of definition.events ?? []) {
      const { fields, isDoubtful } = tryDeclared(definition, type)
      unclassified.add(type, shown(fields))
      if (isDoubtful && !storedTypes.has(type)) doubtful.push(type)
    }
  })
  const findings: ReleaseFinding[] = []
  const useless = findUselessRule(definition)
  if (useless !== undefined) {
    const remedy = `${useless.remedy}. Release 0.13.0 refuses nested rules, so until the upgrade give the whole field a stand-in.`
    findings.push(finding('failed', 'load', subject, `a node would not start: ${useless.problem}`, remedy))
  }
  const fields = unclassified.describe()
  if (definition.personal === undefined) {
    const text = `has a subject, but no \`personal\`, so a node would not start${fields && `. Its encrypted events are ${fields}`}`
    findings.push(finding('failed', 'load', subject, text, classify))
  } else if (fields !== '') {
    const text = `its encrypted events have fields that \`personal\` does not list, so a command that writes them would fail: ${fields}`
    findings.push(finding('failed', 'personal', subject, text, classify))
  }
  if (definition.personal !== undefined && doubtful.length > 0) {
    const text = `\`personal\` has no rules for ${doubtful.join(', ')}, so a command fails if it writes such an event with a subject`
    findings.push(finding('warning', 'personal', subject, text, classify))
  }
  if (stored.describe() !== '')
    findings.push(
      finding(
        'warning',
        'personal',
        subject,
        `these personal fields were 'keep' or had no subject when some events were written, so forget cannot erase them there: ${stored.describe()}`,
        'forget stays unfinished for their subjects and names the aggregates, until you delete or accept those events.',
      ),
    )
  if (withoutRest > 0 && definition.forgotten === undefined)
    findings.push(
      finding(
        'warning',
        'personal',
        subject,
        `an erasure drops all data of the ${plural(withoutRest, 'event')} that it wrote without \`personal\`, so forget refuses their subjects`,
        'Add forgotten(state, eventType), which returns the state after such an event.',
      ),
    )
  return findings
}

/**
 * Calls `subject` for a made-up event of a declared type, and returns the unclassified fields if it has one. A type without
 * rules is doubtful if other data or another state could give it a subject.
 */
function tryDeclared(aggregate: AnyAggregate, type: string) {
  const schema = aggregate.eventSchemas?.[type]
  const shape = schema && toJsonSchema(schema)
  const data = shape === undefined ? {} : sampleData(shape, 0)
  // A made-up value may lack the fields that its rules expect, which proves nothing.
  const fields = unclassifiedFields(aggregate, { type, data }).filter(
    path => ruleAt(aggregate.personal?.[type], path === wholeData ? [] : path.split('.')) === undefined,
  )
  let mayHaveSubject = false
  const watched = (value: unknown): unknown =>
    typeof value !== 'object' || value === null
      ? value
      : new Proxy(value, {
          get(target, name) {
            mayHaveSubject = true
            return Reflect.get(target, name)
          },
        })
  try {
    const event = { type, version: currentVersion(aggregate, type), data: shape ? data : watched(data) }
    if (aggregate.subject?.(event, 'check', watched(copyState(aggregate.emptyState, true))) !== undefined) {
      if (shape !== undefined) return { fields, isDoubtful: false }
      mayHaveSubject = true
    }
  } catch {
    // Made-up data may lack what `subject` needs, and real data may have it.
    mayHaveSubject = true
  }
  const lacksRules = aggregate.personal?.[type] === undefined && (shape === undefined || fields.length > 0)
  return { fields: [], isDoubtful: mayHaveSubject && lacksRules }
}

const ruleAt = (rules: Rule | undefined, path: readonly string[]): Rule | undefined =>
  path.reduce((rule, name) => (typeof rule === 'object' ? rule[name] : undefined), rules)
