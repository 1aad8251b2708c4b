// Checks the other direction. During a rolling restart and after a rollback, the old code meets what the new code wrote.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { indexesAfter, isNamed, literalOf, tokensOf } from '../../core/code/source-tokens.ts'
import { currentTypes, currentVersion, misfitOf } from '../../core/events/upcast.ts'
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
  return [
    twoSteps(first, `deploy the code that writes ${version === null ? type : `version ${version}`}.`),
    `The check cannot see which ${version === null ? 'type' : 'version'} \`handle\` writes, so it reports the`,
    'same for step 1, which is safe, and for both steps at once, which is not.',
    'Accept it only if this test passes for every affected command:',
    '  given(aggregate, history).when(command)',
    `    .then(${kept === undefined ? 'eventsOfTheOldRelease' : `{ type: '${kept}', version: ${oldVersion}, data: oldData }`})`,
  ].join('\n')
}

export function checkNewEvents(
  { old, history }: CheckContext,
  loaded: Definition<AnyAggregate>,
): readonly ReleaseFinding[] {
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
  const stored = history.kinds().flatMap(kind => (kind.aggregateType === name ? [kind.eventType] : []))
  const oldSource = tokensOf(codeOf(before)).join(' ')
  const findings = declaredEvents(aggregate).flatMap(type => {
    const version = currentVersion(aggregate, type)
    // Without an `events` list, the old code passes any type to `apply`. It can only know a type that it mentions.
    const isUnmentioned =
      before.definition.events === undefined && !stored.includes(type) && !oldSource.includes(type)
    const misfit = isUnmentioned ? 'unknown-type' : misfitOf(before.definition, { type, version })
    if (misfit === null) return []
    const remedy = remedyFor(type, misfit === 'unknown-type' ? null : version, before.definition, aggregate)
    const what = misfit === 'unknown-type' ? `the event ${type}` : `version ${version} of the event ${type}`
    return [finding('failed', 'rollback', loaded, `declares ${what}, which the old code cannot read`, remedy)]
  })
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

/**
 * Finds the commands that the reader's source code names, and that only the new aggregates accept. A handler cannot be
 * run, and the history may not reach every branch of a process manager. The keys are `<aggregate type> <command type>`.
 */
export function namedNewCommands(
  { next, old }: CheckContext,
  reader: Definition<unknown>,
): ReadonlyMap<string, string> {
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
  return found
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
