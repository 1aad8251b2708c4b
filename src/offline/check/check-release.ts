// Implements `check`, which tests new application code against a real history before it is deployed.
import { GlynError } from '../../core/errors.ts'
import { type HistoryOptions, withHistory } from '../history/with-history.ts'
import { checkAggregate, checkEventKinds } from './aggregates/check-aggregates.ts'
import { checkDefaults } from './aggregates/check-defaults.ts'
import { checkGrouping, checkPartitions } from './aggregates/check-grouping.ts'
import { checkPersonal } from './aggregates/check-personal.ts'
import { checkClients } from './check-clients.ts'
import { checkFiles, checkFilters, checkKeyCopy, checkRemovedReaders } from './check-definitions.ts'
import { withReplayedUses } from './check-replayed.ts'
import { checkResults } from './check-results.ts'
import { checkNewEvents, commandRollback, namedNewCommands } from './check-rollback.ts'
import { checkRoutes } from './check-routes.ts'
import { checkUserRules } from './check-users.ts'
import type { CheckContext } from './context.ts'
import { finding, type ReleaseFinding, type Subject, wholeHistory } from './finding.ts'
import { checkProcess } from './processes/check-processes.ts'
import { checkQuery } from './queries/check-queries.ts'
import { definitionsOf, loadRelease, type Release } from './release.ts'
import { muteUserCode, unlessStalled } from './user-code.ts'

export interface CheckOptions extends HistoryOptions {
  /** The config directory of the new code. */
  readonly config: string
  /** The config directory of the code that runs now. */
  readonly against: string | null
  /** The failures that are intended, each as `<check>`, `<check>:<name>` or the `accept` of a finding. */
  readonly accept?: readonly string[] | undefined
}

export interface CheckReport {
  /** The number of application events in the history that was read. */
  readonly events: number
  readonly findings: readonly ReleaseFinding[]
}

const wholeRelease: Subject = { kind: 'release', name: '' }

/** Throws if the history cannot be opened, or if the scratch disk is full. Faults of the application are findings. */
export async function checkRelease(options: CheckOptions): Promise<CheckReport> {
  const unmute = muteUserCode()
  try {
    const next = await loadRelease(options.config)
    const old = options.against === null ? null : await loadRelease(options.against)
    if (isEmpty(next)) throw noDefinitions(options.config)
    if (old !== null && isEmpty(old)) throw noDefinitions(options.against)
    return await withHistory({ ...options, next, old }, async (context, gaps) => {
      const events = context.history.kinds().reduce((sum, kind) => sum + kind.events, 0)
      const findings = [
        ...(await runChecks(context)),
        ...(await checkUserRules(context, options)),
        ...(await checkRoutes(options)),
        ...checkPartitions(context, options),
        ...gaps,
        ...(events === 0 ? [noEvents] : []),
      ]
      return { events, findings: withAccepted(findings.map(withUnchecked), options.accept ?? []) }
    })
  } finally {
    unmute()
  }
}

/** A part that could not be checked fails the check too, unless it is accepted. */
const withUnchecked = (one: ReleaseFinding): ReleaseFinding =>
  one.state === 'skipped' && one.accept === null && one.isOutsideSample !== true
    ? { ...one, accept: `unchecked:${one.name || one.kind}` }
    : one

const noEvents = finding(
  'skipped',
  'history',
  wholeHistory,
  'it has no events, so no code was tried',
  'Check that you named the right source.',
)

const isEmpty = (release: Release): boolean => definitionsOf(release).length + release.unloaded.length === 0

const noDefinitions = (directory: string | null): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `${directory} has no application code. Name the directory that contains aggregates/, queries/, handlers/ or processes/.`,
  )

async function runChecks(context: CheckContext): Promise<readonly ReleaseFinding[]> {
  const { next, old } = context
  const findings = [...checkFiles(next, old), ...checkKeyCopy(context), ...checkEventKinds(context)]

  async function add(...input: Parameters<typeof unlessStalled>): Promise<void> {
    findings.push(...(await unlessStalled(...input)))
  }

  for (const aggregate of next.aggregates.values()) {
    await add('replay', aggregate, () =>
      withReplayedUses('replay', aggregate, () => checkAggregate(context, aggregate)),
    )
    await add('replay', aggregate, () => checkNewEvents(context, aggregate))
    await add('load', aggregate, async () => checkDefaults(context, aggregate))
    await add('personal', aggregate, () => checkPersonal(context, aggregate))
    findings.push(...checkGrouping(context, aggregate))
  }
  for (const query of next.queries.values()) {
    await add('query', query, () =>
      withReplayedUses('query', query, () => checkQuery(context, query, { callsAnswers: true })),
    )
  }
  for (const process of next.processes.values()) findings.push(...(await checkProcess(context, process)))
  for (const handler of next.handlers.values()) {
    findings.push(
      ...[...namedNewCommands(context, handler).values()].map(command => commandRollback(handler, command)),
    )
    if (handler.definition.activity === undefined) continue
    await add('commands', handler, () => checkResults(context, handler))
  }
  findings.push(...checkFilters(context), ...(await checkRemovedReaders(context)), ...checkClients(context))
  if (old === null) {
    const text = 'whether states change, which queries are rebuilt, and whether a rollback is safe'
    findings.push(
      finding(
        'skipped',
        'rollback',
        wholeRelease,
        text,
        'Name the config directory of the running code with --against.',
      ),
    )
  }
  return findings
}

function withAccepted(
  findings: readonly ReleaseFinding[],
  accepted: readonly string[],
): readonly ReleaseFinding[] {
  const isNamedBy = (value: string, { accept, check, name }: ReleaseFinding): boolean =>
    accept !== null &&
    [accept, ...(accept.startsWith('unchecked:') ? ['unchecked'] : [check, `${check}:${name}`])].includes(
      value,
    )
  const unused = accepted.filter(value => !findings.some(one => isNamedBy(value, one)))
  return [
    ...findings.map(
      (one): ReleaseFinding =>
        accepted.some(value => isNamedBy(value, one)) ? { ...one, state: 'accepted' } : one,
    ),
    ...unused.map(value =>
      finding(
        'warning',
        'accept',
        wholeRelease,
        `--accept ${value} matches no failure`,
        'Remove it, so that it does not hide a later mistake.',
      ),
    ),
  ]
}
