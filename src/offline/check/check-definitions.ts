// The checks that call no application code: files that do not load, filters, and removed readers.
import { inEnglish } from '../../core/events/upcast-chains.ts'
import { nonJsonSchemasOfAggregate } from '../../core/json/non-json-schemas.ts'
import { capitalized } from '../../core/text/format.ts'
import { findFilterNameIssues } from '../../diagnosis/filter-names.ts'
import type { CheckContext } from './context.ts'
import { finding, plural, type ReleaseFinding, risk } from './finding.ts'
import { visitStoredInstances } from './processes/stored-instances.ts'
import { clientRecipes } from './recipes.ts'
import { hasUnloaded, type Reader, type Release, readersOf } from './release.ts'

export function checkFiles(next: Release, old: Release | null): readonly ReleaseFinding[] {
  const failures = next.unloaded.map(({ file, message }) =>
    finding(
      'failed',
      'load',
      { kind: 'file', name: file },
      `does not load: ${message}`,
      'Correct the file. If it needs packages or environment variables, provide them here too.',
    ),
  )
  const uncompared = (old?.unloaded ?? []).map(({ file, message }) =>
    finding(
      'skipped',
      'load',
      { kind: 'file', name: file },
      `the comparison with the old version, which does not load: ${message}`,
    ),
  )
  const skipped = next.skipped.map(({ file, what, todo }) =>
    finding('warning', 'load', { kind: 'file', name: file }, what, todo),
  )
  return [...failures, ...skipped, ...checkSchemas(next), ...uncompared]
}

/** Finds the parts of schemas that refuse every value, such as `z.date()`. */
const checkSchemas = ({ aggregates, queries }: Release): readonly ReleaseFinding[] =>
  [
    ...[...aggregates.values()].map(one => [one, nonJsonSchemasOfAggregate(one.definition)] as const),
    ...[...queries.values()].map(one => [one, one.definition.nonJsonSchemas] as const),
  ].flatMap(([subject, found]) =>
    found.map(({ what, todo, isUnchecked }) =>
      finding(
        isUnchecked === true ? 'warning' : 'failed',
        'schema',
        subject,
        what.replace(`${subject.kind} ${subject.name}: `, ''),
        capitalized(todo),
      ),
    ),
  )

export const checkKeyCopy = ({ next, facts }: CheckContext): readonly ReleaseFinding[] =>
  [...next.aggregates.values()]
    .filter(({ definition }) => facts.lacksKeyCopy === true && definition.subject !== undefined)
    .map(aggregate =>
      finding(
        'failed',
        'keys',
        aggregate,
        'has a subject, and the cluster has an archive without a key copy, so a node would not start',
        'First give every node that has --archive a --keys-to with a separate location. See docs/operate/encryption-keys.md.',
      ),
    )

export function checkFilters({ next, history }: CheckContext): readonly ReleaseFinding[] {
  if (hasUnloaded(next, 'aggregate')) return []
  return readersOf(next).flatMap(reader =>
    findFilterNameIssues([reader], { aggregates: next.aggregates, kinds: () => history.kinds() }).flatMap(
      ({ unknown, former }) => [
        ...unknown.map(({ name, nearest }) =>
          finding(
            'failed',
            'filter',
            reader,
            `its filter names ${name}, which no aggregate and no stored event has`,
            nearest === null ? 'Correct the name.' : `Did you mean ${nearest}?`,
          ),
        ),
        ...former.map(([before, now]) =>
          finding('warning', 'filter', reader, `its filter names ${before}, which is now ${inEnglish(now)}`),
        ),
      ],
    ),
  )
}

/** What is lost if a reader is renamed without `formerly`. */
const losses: Readonly<Record<Reader['kind'], string>> = {
  query: 'its read model is abandoned, and requests under this name fail',
  handler: 'its checkpoint and its parked events are orphaned',
  process: 'its instances are orphaned, and their timers never fire',
}

/** Finds readers that exist now and are missing from the new code. */
export async function checkRemovedReaders(context: CheckContext): Promise<readonly ReleaseFinding[]> {
  const { next, old, history } = context
  const labelOf = ({ kind, storedName }: Reader): string => `${kind} ${storedName}`
  const existing = old === null ? history.checkpoints.owners() : new Set(readersOf(old).map(labelOf))
  const readers = readersOf(next)
  const findings: ReleaseFinding[] = []
  for (const label of existing) {
    const [kind, name] = label.split(' ') as [Reader['kind'], string]
    if (hasUnloaded(next, kind) || readers.some(reader => labelOf(reader) === label)) continue
    const added = readers
      .filter(reader => reader.kind === kind && !existing.has(labelOf(reader)))
      .map(reader => reader.name)
    const removed = old === null ? undefined : readersOf(old).find(reader => labelOf(reader) === label)
    findings.push(await describeRemoval(context, { ...removed, kind, name }, added))
  }
  return findings
}

/** `added` names the new readers of the same kind. */
async function describeRemoval(
  context: CheckContext,
  subject: Pick<Reader, 'kind' | 'name'>,
  added: readonly string[],
): Promise<ReleaseFinding> {
  const { kind, name } = subject
  const text = `the new code does not define it, so ${losses[kind]}`
  if (added.length > 0) {
    const remedy = `If it was renamed to ${added.join(' or ')}, add \`formerly: '${name}'\` there.`
    return finding('failed', 'removed', subject, text, remedy)
  }
  if (kind === 'query')
    return risk('removed', subject, text, `Keep the query until no client asks it. See ${clientRecipes}.`)
  let timers = 0
  if (kind === 'process')
    await visitStoredInstances(context, name, {
      onInstance(_id, instance) {
        timers += Object.keys(instance.timers).length
      },
    })
  const handOver = 'hand its state over or drop it with `glyn-node left-behind`'
  return timers === 0
    ? finding('warning', 'removed', subject, text, `After the rollout, ${handOver}.`)
    : risk(
        'removed',
        subject,
        `${text}; it has ${plural(timers, 'waiting timer')}`,
        `Keep it until no timer waits, or ${handOver} after the rollout.`,
      )
}
