// Finds out what the `handle` of a new release writes. The history has no commands, so the check reads the source code, and
// sends made-up commands to stored states. The trial may miss a branch, and the source may compute a type, so both count.
import { isDeepStrictEqual } from 'node:util'
import { applyStored } from '../../../aggregates/aggregate-code.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { decide } from '../../../core/aggregate/decide.ts'
import { decideInGroup, type Member, noGroup } from '../../../core/aggregate/decide-in-group.ts'
import { groupingOf, isGrouped } from '../../../core/aggregate/grouping.ts'
import { isNamed, literalOf, type Tokens, tokensOf } from '../../../core/code/source-tokens.ts'
import { isAboutUnknownField } from '../../../core/code/unknown-fields.ts'
import { isGlynError } from '../../../core/errors.ts'
import type { RecordedEvent } from '../../../core/events/record.ts'
import { eventIdOf } from '../../../core/events/record.ts'
import { currentVersion, upcastEvent } from '../../../core/events/upcast.ts'
import { toJsonSchema } from '../../../core/json/json-schema.ts'
import { copyState } from '../../../core/state/own-state.ts'

import type { CheckContext } from '../context.ts'
import { codeOf, type Definition } from '../release.ts'
import { fieldsOf } from '../schema-changes.ts'
import { sampleData } from './sample-data.ts'

export interface Trial {
  /** The refusal of an event with an unknown field, by command type. */
  readonly unknownFields: ReadonlyMap<string, unknown>
  /** The versions in which `handle` has returned each event type. */
  readonly versions: ReadonlyMap<string, ReadonlySet<number>>
  /** Each new field of a command that is missing from an event, because the event has an older version. */
  readonly lostFields: ReadonlyMap<
    string,
    { readonly command: string; readonly field: string; readonly event: string }
  >
}

const statesMax = 500

/**
 * Tries every command on the empty state, and on the states after the first stored events. In a group, the other members are
 * empty, and a command that yields no event is also tried with each type of the group as its caller.
 */
export async function tryCommands(
  context: CheckContext,
  aggregate: AnyAggregate,
  old: AnyAggregate,
): Promise<Trial> {
  const versions = new Map<string, Set<number>>()
  const unknownFields = new Map<string, unknown>()
  const lostFields = new Map<string, { command: string; field: string; event: string }>()
  const commands = Object.entries(aggregate.commands ?? {}).map(([type, schema]) => {
    const shape = schema && toJsonSchema(schema)
    const former = old.commands?.[type]
    const added = former === undefined ? [] : fieldsOf(schema).filter(one => !fieldsOf(former).includes(one))
    return { type, added, samples: [sampleData(shape, 0), sampleData(shape, 1)] as readonly object[] }
  })

  const callers: readonly AggregateKey[] = [...context.next.aggregates.values()]
    .filter(({ definition }) => isGrouped(aggregate) && groupingOf(definition) === groupingOf(aggregate))
    .map(({ name }) => ({ type: name, id: 'check' }))

  function emptyMember({ type }: AggregateKey): Member | undefined {
    const definition = context.next.aggregates.get(type)?.definition
    return definition && { definition, state: copyState(definition.emptyState, true), sequence: 0 }
  }

  function tryOn(state: unknown, id: string, sequence: number): void {
    const time = '2030-01-01T00:00:00.000Z'
    function eventsFor(
      command: { type: string; data: unknown },
      caller?: AggregateKey,
    ): readonly RecordedEvent[] {
      const common = { id, sequence, time, commandId: 'check', metadata: {}, ...(caller && { caller }) }
      const decided = unlessRefused(
        () =>
          isGrouped(aggregate)
            ? decideInGroup({ definition: aggregate, state, sequence, id }, command, {
                find: emptyMember,
                contextOf: (member, group) => ({ ...common, ...member, group }),
              })
            : decide(aggregate, state, command, { ...common, group: noGroup }),
        error => isAboutUnknownField(error) && unknownFields.set(command.type, error),
      )
      return decided?.type === 'accepted' ? decided.events : []
    }
    function eventsOf(type: string, data: unknown): readonly RecordedEvent[] {
      let events = eventsFor({ type, data })
      for (const caller of callers) if (events.length === 0) events = eventsFor({ type, data }, caller)
      for (const { type, version } of events)
        versions.set(type, (versions.get(type) ?? new Set()).add(version))
      return events
    }
    for (const { type, added, samples } of commands) {
      const [events = []] = samples.map(data => eventsOf(type, data))
      const older = events.find(event => event.version < currentVersion(aggregate, event.type))
      if (older === undefined) continue
      for (const field of added) {
        const [data, other] = samples.map(sample => Reflect.get(sample, field) as unknown)
        if (isDeepStrictEqual(data, other)) continue
        if (isDeepStrictEqual(asRead(events), asRead(eventsOf(type, { ...samples[0], [field]: other }))))
          lostFields.set(`${type} ${field}`, { command: type, field, event: older.type })
      }
    }
  }

  const asRead = (events: readonly RecordedEvent[]): unknown =>
    events.map(event => upcastEvent(aggregate, { ...event, data: JSON.parse(event.data) as unknown }))

  context.code.run(() => tryOn(copyState(aggregate.emptyState, true), 'check', 0))
  let [tried, id, state]: [number, string | undefined, unknown] = [0, undefined, undefined]
  await context.code.each(context.history.byAggregate(aggregate.type), eventIdOf, event => {
    if (id !== event.aggregateId) [id, state] = [event.aggregateId, copyState(aggregate.emptyState, true)]
    state = unlessRefused(() => applyStored(aggregate, state, event))
    if (state !== undefined) tryOn(state, event.aggregateId, event.sequence)
    tried += 1
    return tried < statesMax
  })
  return { versions, lostFields, unknownFields }
}

/** A made-up command may be invalid or make `handle` throw, and the replay reports an event that cannot be applied. */
function unlessRefused<Result>(call: () => Result, onRefused?: (error: unknown) => void): Result | undefined {
  try {
    return call()
  } catch (error) {
    if (!isGlynError(error)) throw error
    onRefused?.(error)
    return undefined
  }
}

/** Returns a version for each place where the source code may write this type. A place without one writes the newest. */
export function versionsInSource(loaded: Definition<AnyAggregate>, type: string): readonly number[] {
  const newest = currentVersion(loaded.definition, type)
  const versionsIn = (tokens: Tokens): readonly number[] =>
    tokens.flatMap((token, index) =>
      literalOf(token) === type && isValueAt(tokens, index) ? (versionBeside(tokens, index) ?? newest) : [],
    )
  const found = [...versionsIn(tokensOf(codeOf(loaded)))]
  // The parts that a split returns are never stored.
  for (const entry of Object.values(loaded.definition.upcast ?? {}))
    if (typeof entry === 'object' && entry !== null && 'split' in entry)
      for (const version of versionsIn(tokensOf(String(entry.split))))
        if (found.includes(version)) found.splice(found.indexOf(version), 1)
  return found
}

/** False for a string that is compared, listed, or named as the target of a rename, and for a member of a type. */
const isValueAt = (tokens: Tokens, index: number): boolean =>
  [':', '?', '=', '(', '=>', 'return'].includes(tokens[index - 1] ?? '') &&
  !isNamed(tokens[index - 2], 'to') &&
  !['===', '!==', ';'].includes(tokens[index + 1] ?? '')

/** Returns the number in the field `version` of the object literal around this index. */
function versionBeside(tokens: Tokens, index: number): number | undefined {
  for (const [step, opens, closes] of [
    [1, '{', '}'],
    [-1, '}', '{'],
  ] as const)
    for (let [at, depth] = [index, 0]; depth >= 0 && tokens[at] !== undefined; at += step) {
      depth += Number(tokens[at] === opens) - Number(tokens[at] === closes)
      const isVersion = depth === 0 && isNamed(tokens[at], 'version') && tokens[at + 1] === ':'
      if (isVersion && /^\d+$/.test(tokens[at + 2] ?? '') && [',', '}'].includes(tokens[at + 3] ?? ''))
        return Number(tokens[at + 2])
    }
  return undefined
}
