// Compares an aggregate's `personal` with the events that its history has.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { filledPersonalFields, unclassifiedFields } from '../../../core/aggregate/personal.ts'
import { isReadablePersonal, wholeData } from '../../../core/events/personal-fields.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { type CheckContext, deliveredBy } from '../context.ts'
import { finding, plural, type ReleaseFinding } from '../finding.ts'
import type { Definition } from '../release.ts'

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
    fields.map(field => (field === wholeData ? 'its data' : redaction.path([field])))
  let withoutRest = 0

  function examine(row: StoredEvent): undefined {
    if (!isReadablePersonal(row)) return
    if (row.personal === undefined) withoutRest += 1
    for (const { type, data: text, personal } of deliveredBy(next, {}, row)) {
      const event = { type, data: JSON.parse(text) as unknown }
      unclassified.add(type, shown(unclassifiedFields(definition, event)))
      if (personal === undefined || personal.includes(wholeData)) continue
      const filled = filledPersonalFields(definition, event)
      stored.add(type, shown(filled.filter(field => !personal.includes(field))))
    }
  }

  await context.code.each(history.byAggregate(name), eventIdOf, examine)
  const findings: ReleaseFinding[] = []
  const fields = unclassified.describe()
  if (definition.personal === undefined) {
    const text = `has a subject, but no \`personal\`, so a node would not start${fields && `. Its encrypted events are ${fields}`}`
    findings.push(finding('failed', 'load', subject, text, classify))
  } else if (fields !== '') {
    const text = `its encrypted events have fields that \`personal\` does not list, so a command that writes them would fail: ${fields}`
    findings.push(finding('failed', 'personal', subject, text, classify))
  }
  if (stored.describe() !== '')
    findings.push(
      finding(
        'warning',
        'personal',
        subject,
        `these personal fields were 'keep' when some events were written, so forget cannot erase them there: ${stored.describe()}`,
        'To remove those values, delete the aggregate and the backups that contain it.',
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
