// The checks that `doctor --deep` shares with `check`: event schemas, read models, waiting timers and pending commands.
import { isGlynError } from '../../core/errors.ts'
import { checkAggregate } from '../check/aggregates/check-aggregates.ts'
import type { CheckContext } from '../check/context.ts'
import type { ReleaseFinding } from '../check/finding.ts'
import { checkWaiting } from '../check/processes/check-waiting.ts'
import { checkQuery } from '../check/queries/check-queries.ts'
import { loadRelease, type Release } from '../check/release.ts'
import { muteUserCode, unlessStalled } from '../check/user-code.ts'
import { keysOfDirectory } from '../history/decrypt-history.ts'
import { fromDataDirectory } from '../history/read-history.ts'
import { withHistory } from '../history/with-history.ts'
import { type DoctorCheck, type DoctorOptions, skipped } from './doctor-check.ts'

const allNames = 'schemas, read models and timers'

export async function checkApplication(options: DoctorOptions): Promise<readonly DoctorCheck[]> {
  const { configDirectory, dataDirectory } = options
  if (configDirectory === null) return []
  const unmute = muteUserCode()
  try {
    const next = await loadRelease(configDirectory, { withoutHandlers: true })
    if (withSchemas(next).length + next.queries.size + next.processes.size === 0) return []
    return await withHistory(
      {
        next,
        old: null,
        readHistory: fromDataDirectory(dataDirectory),
        openKeys: keysOfDirectory(dataDirectory),
        signal: new AbortController().signal,
        onProgress: (what, done, total) => options.onProgress?.({ what, done, total }),
      },
      async (context, gaps) => [
        ...(await runChecks(context)),
        ...gaps.map(({ text }) => skipped(allNames, text, 'run glyn-node check against the whole history')),
      ],
    )
  } catch (error) {
    // The node has no cluster yet, or the scratch disk is full.
    if (!isGlynError(error)) throw error
    return [skipped(allNames, error.message)]
  } finally {
    unmute()
  }
}

const withSchemas = ({ aggregates }: Release) =>
  [...aggregates.values()].filter(({ definition }) => definition.eventSchemas !== undefined)

async function runChecks(context: CheckContext): Promise<readonly DoctorCheck[]> {
  const { next, isPartial } = context
  const checks: DoctorCheck[] = []
  for (const aggregate of withSchemas(next)) {
    const findings = await unlessStalled('schema', aggregate, () => checkAggregate(context, aggregate))
    // `checkReplay` reports the other faults. It stops at encrypted events, unlike this check.
    for (const one of findings.filter(({ check }) => check === 'schema'))
      checks.push(toDoctorCheck('event schemas', one))
  }
  for (const query of next.queries.values()) {
    // A healthy query may have parked events, or need events that this node does not have.
    const mayThrow = isPartial || query.definition.onError === 'park'
    for (const one of await unlessStalled('query', query, () => checkQuery(context, query))) {
      const isExcused = mayThrow && one.check === 'query' && one.state === 'failed'
      checks.push(toDoctorCheck('read models', isExcused ? { ...one, state: 'warning' } : one))
    }
  }
  // `status` reports a version that waits for its activation.
  for (const process of next.processes.values())
    for (const one of await unlessStalled('process', process, () => checkWaiting(context, process)))
      if (one.check !== 'activation')
        checks.push(toDoctorCheck(one.check === 'migration' ? 'migrations' : 'timers', one))
  return checks
}

const toDoctorCheck = (name: string, found: ReleaseFinding): DoctorCheck => ({
  name,
  state: found.state === 'accepted' ? 'ok' : found.state,
  text: `${found.name}: ${found.text}`,
  remedy: found.remedy,
})
