// Finds the stored events for which a node would refuse the release. It judges them as the release gate does.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { createFindRenamed, fieldsOfEvents } from '../../../core/events/declaration.ts'
import { type JudgedEvent, judgeStored, type Objection } from '../../../core/events/judge-stored.ts'
import { eventIdOf } from '../../../core/events/record.ts'
import { readsEventData } from '../../../core/events/upcast.ts'
import { quoted } from '../../../machine/shell-syntax.ts'
import { finding, formatCount, type ReleaseFinding, Tally } from '../finding.ts'
import type { Redaction } from '../redaction.ts'
import type { Definition } from '../release.ts'

/** The number of kinds of misfits that are reported for one aggregate type. */
const kindsMax = 20

export function createMisfitCheck(
  loaded: Definition<AnyAggregate>,
  before: AnyAggregate | undefined,
  redaction: Redaction,
): { add(event: JudgedEvent): void; findings(events: number): readonly ReleaseFinding[] } {
  const { definition: aggregate } = loaded
  const findRenamed = createFindRenamed(before ? fieldsOfEvents(before) : {}, fieldsOfEvents(aggregate))
  const isGated = aggregate.events !== undefined || readsEventData(aggregate)
  const kinds = new Map<string, { readonly objection: Objection; readonly tally: Tally }>()

  function describe({ path, error, reason }: Objection): string {
    if (path !== undefined)
      return path.length === 0 ? ' in the data' : ` in the field ${redaction.path(path)}`
    return `: ${error === undefined ? reason.replace(`${aggregate.type}: `, '') : redaction.error(error)}`
  }

  return {
    add(event) {
      const objection = isGated ? judgeStored(aggregate, event, findRenamed) : undefined
      if (objection === undefined) return
      // The other misfits fail the replay, unless the old code cannot read them either. It replays no erased form.
      const failsReplay = objection.misfit !== 'invalid-data' && objection.isOfErasedForm !== true
      if (
        failsReplay &&
        !(before && judgeStored(before, { ...event, erasedForm: undefined }, () => undefined))
      )
        return
      if (!kinds.has(objection.name) && kinds.size < kindsMax)
        kinds.set(objection.name, { objection, tally: new Tally() })
      kinds
        .get(objection.name)
        ?.tally.add(
          () =>
            `${eventIdOf(event)} (${event.type} v${event.version}${objection.isOfErasedForm ? ', once its subject is erased' : ''})${describe(objection)}`,
        )
    },
    findings: events =>
      [...kinds.values()].map(({ objection: { name, remedy, path: [field] = [] }, tally }) => {
        // The name of a field may be data.
        const shown = field === undefined ? name : name.replace(/[^/]*$/, () => redaction.path([field]))
        const text = `${formatCount(tally.count)} of ${formatCount(events)} events do not fit the new code, for example ${tally.example}`
        const advice = `A node refuses this release. What to do: ${remedy}.\nTo run it anyway, start the nodes with --accept-misfits ${quoted(shown)}.`
        return { ...finding('failed', 'schema', loaded, text, advice), accept: `schema:${shown}` }
      }),
  }
}
