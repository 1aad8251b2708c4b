// Warns of the readers that are still failing when time has passed. A test may mean them to fail, so that is no error.
// Without the warning, its next assertion would fail without a cause.
import { describeKind } from '../../api/readers/describe-calls.ts'
import type { NodeInternals } from '../../node/node-ports.ts'
import type { VirtualWorld } from './virtual-world.ts'

/** In any other state, `lastError` is that of a failure that is over. */
const failingStates: readonly string[] = ['retrying', 'stopped', 'failed']

/** Returns a function that warns once for each reader. */
export function createFailureWarnings({ machines }: VirtualWorld): () => void {
  const warned = new Set<string>()
  return () => {
    for (const { internals } of machines.values())
      for (const [what, why] of internals === undefined ? [] : failuresOf(internals)) {
        if (!warned.has(what)) process.emitWarning(`${what}: ${why}`, { code: 'GLYN_FAILING' })
        warned.add(what)
      }
  }
}

function* failuresOf({ parts, queries }: NodeInternals): Generator<readonly [what: string, why: string]> {
  for (const { facts, state, lastError } of parts.reactions.work())
    if (failingStates.includes(state) && lastError !== null)
      yield [`${describeKind(facts)} ${facts.name} is ${state}`, lastError.message]
  for (const [name, workflow] of parts.reactions.workflows)
    for (const state of ['stopped', 'failing'] as const) {
      const { run, reason = 'its story shows why' } = workflow.status()[state] ?? {}
      if (run !== undefined) yield [`workflow ${name} has a ${state} run`, `${run}: ${reason}`]
    }
  for (const { name, state, lastError } of queries.status())
    if (failingStates.includes(state) && lastError !== null)
      yield [`query ${name} is ${state}`, lastError.message]
}
