// Checks the other direction. During a rolling restart and after a rollback, the old code meets what the new code wrote.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { isOwnEvent } from '../../core/aggregate/system-types.ts'
import { indexesAfter, isNamed, literalOf, tokensOf } from '../../core/code/source-tokens.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { currentTypes, currentVersion, misfitOf } from '../../core/events/upcast.ts'
import { shareTypeStripper, stripTypes } from '../../plugin/type-stripper.ts'
import { tryCommands, versionsInSource } from './aggregates/written-events.ts'
import type { CheckContext } from './context.ts'
import { finding, type ReleaseFinding } from './finding.ts'
import { codeOf, type Definition, hasUnloaded, type Release, readersOf, sourceOf } from './release.ts'

const twoSteps = (first: string, second: string): string =>
  `Deploy in two steps:\n1. ${first}\n2. When every node runs that release, ${second}`

/** The event types that the code names and may write. */
const declaredEvents = (aggregate: AnyAggregate): readonly string[] =>
  [
    ...new Set([
      ...(aggregate.events ?? []),
      ...Object.keys(aggregate.eventSchemas ?? {}),
      ...Object.keys((aggregate.upcast ?? {}) as object),
    ]),
  ]
    .flatMap(type => currentTypes(aggregate, type))
    .filter((type, index, all) => all.indexOf(type) === index)

/**
 * The first step declares the same events as both steps at once, and differs only in what `handle` returns. `version` is null
 * if the old code does not know the type.
 */
function remedyFor(type: string, version: number | null, old: AnyAggregate, next: AnyAggregate): string {
  const formerName = Object.keys((next.upcast ?? {}) as object).find(
    name =>
      name !== type && currentTypes(next, name).includes(type) && currentTypes(old, name).includes(name),
  )
  const kept = version === null ? formerName : type
  const oldVersion = kept === undefined ? undefined : currentVersion(old, kept)
  const first =
    kept === undefined
      ? `Deploy code that can apply ${type}, but does not write it yet.`
      : `Deploy the upcast step, but let \`handle\` still return ${version === null ? kept : `\`version: ${oldVersion}\``}.`
  return twoSteps(first, `deploy the code that writes ${version === null ? type : `version ${version}`}.`)
}

/** A type such as `{ type: 'Closed' }` looks like code that writes the event. */
function withoutTypes(loaded: Definition<AnyAggregate>): Definition<AnyAggregate> {
  if (!loaded.parts.some(isTyped)) return loaded
  const { types, release } = shareTypeStripper()
  const parts = loaded.parts.map(part => {
    const code = isTyped(part) ? stripTypes(types, sourceOf(part)) : null
    return code === null ? part : { ...part, source: new TextEncoder().encode(code) }
  })
  types.port.close()
  release()
  return { ...loaded, parts }
}

const isTyped = ({ file }: { readonly file: string }): boolean => /\.[cm]?ts$/.test(file)

export async function checkNewEvents(
  context: CheckContext,
  loaded: Definition<AnyAggregate>,
): Promise<readonly ReleaseFinding[]> {
  const { old, history } = context
  if (old === null) return []
  const { name, definition: aggregate } = loaded
  const before = old.aggregates.get(name)
  if (before === undefined) {
    const text = 'it is new, so its commands fail on nodes that still run the old code'
    return hasUnloaded(old, 'aggregate')
      ? []
      : [finding('warning', 'rollback', loaded, text, 'Send it commands only after the rollout.')]
  }
  if (before.hash === loaded.hash) return []
  const trial = await tryCommands(context, aggregate, before.definition)
  const refused = [...trial.unknownFields].map(([command, error]) =>
    finding(
      'failed',
      'commands',
      loaded,
      `the command ${command} fails: ${context.redaction.error(error)}`,
      'Correct the event that `handle` returns.',
    ),
  )
  const stored = history.kinds().flatMap(kind => (kind.aggregateType === name ? [kind.eventType] : []))
  const oldSource = tokensOf(codeOf(before)).join(' ')
  const untyped = withoutTypes(loaded)
  const unreadable = declaredEvents(aggregate).flatMap(type => {
    const version = currentVersion(aggregate, type)
    // Without an `events` list, the old code passes any type to `apply`. It can only know a type that it mentions.
    const isUnmentioned =
      before.definition.events === undefined && !stored.includes(type) && !oldSource.includes(type)
    const misfit = isUnmentioned ? 'unknown-type' : misfitOf(before.definition, { type, version })
    if (misfit === null) return []
    const written = [...versionsInSource(untyped, type), ...(trial.versions.get(type) ?? [])]
    // The first of two steps. The code has written a known type before, so it must be seen to keep the old version.
    const isFirstStep =
      misfit === 'unknown-type'
        ? written.length === 0
        : written.length > 0 &&
          written.every(version => misfitOf(before.definition, { type, version }) === null)
    if (isFirstStep) return []
    const remedy = remedyFor(type, misfit === 'unknown-type' ? null : version, before.definition, aggregate)
    const what = misfit === 'unknown-type' ? `the event ${type}` : `version ${version} of the event ${type}`
    return [
      finding('failed', 'rollback', loaded, `may write ${what}, which the old code cannot read`, remedy),
    ]
  })
  const findings = [
    ...refused,
    ...unreadable,
    ...[...trial.lostFields.values()].map(({ command, field, event }) =>
      finding(
        'failed',
        'commands',
        loaded,
        `the command ${command} accepts the new field ${field}, but loses its value, because it still writes an older version of ${event}`,
        `Accept the field only in the release that writes the newest version of ${event}.`,
      ),
    ),
  ]
  if (aggregate.events !== undefined) return findings
  const text = 'whether the old code can read what it writes, because it has no `events` list'
  return [...findings, finding('skipped', 'rollback', loaded, text, 'List its event types in `events`.')]
}

/** Whether the reader's own files contain `type: '<command>'`. The files of aggregates do not count. */
function namesCommand(release: Release, reader: Definition<unknown>, command: string): boolean {
  const ofAggregates = new Set(
    [...release.aggregates.values()].flatMap(({ parts }) => parts.map(({ file }) => file)),
  )
  return reader.parts
    .filter(({ file }) => !ofAggregates.has(file))
    .map(part => tokensOf(sourceOf(part)))
    .some(tokens =>
      indexesAfter(tokens, ':').some(
        at => isNamed(tokens[at - 2], 'type') && literalOf(tokens[at]) === command,
      ),
    )
}

/** Whether the reader selects only events that this release introduces and does not write yet, as in a first step. */
function receivesNothingYet(
  { next, history }: CheckContext,
  old: Release,
  { aggregateTypes = [...next.aggregates.keys()], eventTypes }: EventFilter,
): boolean {
  const mayOccur = (name: string, type: string): boolean => {
    const [loaded, before] = [next.aggregates.get(name), old.aggregates.get(name)]
    if (history.kinds().some(kind => kind.aggregateType === name && kind.eventType === type)) return true
    if (loaded?.definition.events === undefined) return true
    if (!loaded.definition.events.includes(type)) return isOwnEvent(type)
    if (before?.definition.events === undefined) return true
    // An upcast can make the event from one that the old code writes.
    const known = before.definition.events.flatMap(one => [one, ...currentTypes(loaded.definition, one)])
    return known.includes(type) || versionsInSource(withoutTypes(loaded), type).length > 0
  }
  return eventTypes?.every(type => aggregateTypes.every(name => !mayOccur(name, type))) === true
}

/**
 * Finds the commands that the reader's source code names, and that only the new aggregates accept. A handler cannot be
 * run, and the history may not reach every branch of a process manager. The keys are `<aggregate type> <command type>`.
 */
export function namedNewCommands(
  context: CheckContext,
  reader: Definition<{ readonly filter?: EventFilter }>,
): ReadonlyMap<string, string> {
  const { next, old } = context
  const found = new Map<string, string>()
  if (old === null || hasUnloaded(old, 'aggregate')) return found
  const earlier = readersOf(old).find(
    ({ kind, storedName }) => kind === reader.kind && storedName === reader.storedName,
  )
  for (const { name: type, definition } of next.aggregates.values()) {
    const before = old.aggregates.get(type)?.definition
    if (before !== undefined && before.commands === undefined) continue
    for (const command of Object.keys(definition.commands ?? {})) {
      if (Object.hasOwn(before?.commands ?? {}, command) || !namesCommand(next, reader, command)) continue
      // Another aggregate may have a command of the same name, which the reader has been sending to it.
      if (earlier === undefined || !namesCommand(old, earlier, command))
        found.set(`${type} ${command}`, `${command}, which ${type} does not accept`)
    }
  }
  const isIdle =
    found.size > 0 &&
    earlier === undefined &&
    receivesNothingYet(context, old, reader.definition.filter ?? {})
  return isIdle ? new Map() : found
}

/** `command` is the name of a command, followed by the reason why the old code refuses it. */
export const commandRollback = (reader: Definition<unknown>, command: string): ReleaseFinding =>
  finding(
    'failed',
    'rollback',
    reader,
    `sends the command ${command} in the old code`,
    twoSteps('Deploy the aggregate that accepts the command.', `deploy ${reader.name}, which sends it.`),
  )
